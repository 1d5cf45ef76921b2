package stream

import (
	"cmp"
	"errors"

	"amqpd/amqp"
	"amqpd/internal/protocol/refusal"
)

// reasons has the reasons of the codes that do not mean an invalid request. A correct client gets the routine ones when
// it starts, or when a frame crosses the end of its publisher or subscription.
var reasons = map[code]refusal.Reason{
	codeNoStream: refusal.NotFound, codeUnavailable: refusal.Unavailable, codeUnknownFrame: refusal.ProtocolError,
	codeFrameTooLarge: refusal.TooLarge, codeInternal: refusal.Internal, codeOtherMechanism: refusal.Mechanism,
	codeStreamExists: refusal.Routine, codeNoOffset: refusal.Routine, codeNoPublisher: refusal.Routine, codeNoSubscription: refusal.Routine,
}

func (c code) refusal(text string) refusal.Refusal {
	return refusal.Refusal{Reason: cmp.Or(reasons[c], refusal.Invalid), Text: text}
}

// count counts the error of the current request.
func (c *conn) count(err error) {
	key, result := c.request.key&^responseBit, codeOf(err)
	text := err.Error()
	if int(result) < len(errorNames) {
		text = errorNames[result]
	}
	r := result.refusal(commands[key].name + ": " + text)
	if e, is := errors.AsType[*amqp.Error](err); is {
		r = refusal.Of(e)
	}
	if r.Reason == refusal.NotFound {
		switch key {
		case keyMetadata, keyStreamStats, keyPartitions:
			r.Reason = refusal.Absent
		case keyDelete, keyDeleteSuper:
			r.Reason = refusal.Routine
		}
	}
	refusal.Report(c.broker, r)
}
