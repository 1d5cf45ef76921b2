package amqp10

import (
	"cmp"
	"errors"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/internal/protocol/refusal"
)

// How long the socket stays open: for the client to read a refusal, and to answer a close.
const (
	refusalLinger = time.Second
	closeLinger   = 3 * time.Second
)

// errEnded stops the work on a frame whose session has ended.
var errEnded = errors.New("the session has ended")

// isFatal reports whether err leaves nobody to report it to.
func isFatal(err error) bool { return err == errEnded || errors.Is(err, protocol.ErrHangUp) }

// codeOf returns the reply code of the broker's error, or 0.
func codeOf(err error) uint16 {
	if e, is := errors.AsType[*amqp.Error](err); is {
		return e.Code
	}
	return 0
}

// causeOf returns the cause of the broker's error, or "".
func causeOf(err error) amqp.Cause {
	if e, is := errors.AsType[*amqp.Error](err); is {
		return e.Cause
	}
	return ""
}

var conditions = map[uint16]string{
	amqp.CodeAccessRefused: frame.Unauthorized, amqp.CodeNotFound: frame.NotFound, amqp.CodeResourceLocked: frame.Locked,
	amqp.CodePreconditionFailed: frame.PreconditionFailed, amqp.CodeCommandInvalid: frame.InvalidField,
	amqp.CodeResourceError: frame.LimitExceeded, amqp.CodeNotAllowed: frame.NotAllowed, amqp.CodeNotImplemented: frame.NotImplemented,
}

// errorOf returns err as the client gets it.
func errorOf(err error) *frame.Error {
	if e, is := errors.AsType[*frame.Error](err); is || err == nil {
		return e
	}
	e, is := errors.AsType[*amqp.Error](err)
	if !is {
		return frame.Errorf(frame.InternalError, "%v", err)
	}
	condition, text := cmp.Or(conditions[e.Code], frame.InternalError), e.Text
	switch {
	case e == protocol.ErrExpired:
		condition, text = frame.Unauthorized, "credential expired"
	case e == protocol.ErrSilent, e.Code == amqp.CodeNotAllowed && e.Cause == amqp.CauseLimit:
		condition = frame.LimitExceeded
	case e.Code == amqp.CodeConnectionForced:
		condition, text = frame.Forced, "Connection forced: "+e.Text
	case isOutage(e): // clients take not-found and unauthorized-access as final
		condition = frame.InternalError
	case e.Cause.DeniesAccess():
		condition = frame.Unauthorized
	case e.Cause == amqp.CauseExclusive:
		condition = frame.Locked
	}
	return &frame.Error{Condition: condition, Description: text, Origin: e}
}

// isOutage reports whether a queue or a permission is missing only for now. An expired token keeps RabbitMQ's answer.
func isOutage(e *amqp.Error) bool {
	return e.Cause == amqp.CauseLoginBackend || (e.Code == amqp.CodeNotFound && e.Cause == amqp.CauseUnavailable)
}

// restate is errorOf with another condition.
func restate(condition string, err error) *frame.Error {
	e := errorOf(err)
	return &frame.Error{Condition: condition, Description: e.Description, Origin: e.Origin}
}

// reasons has the reasons of the codec's own errors, except for violations of the protocol.
var reasons = map[string]refusal.Reason{
	frame.InternalError: refusal.Internal, frame.NotFound: refusal.NotFound, frame.Unauthorized: refusal.Permission,
	frame.LimitExceeded: refusal.Limit, frame.NotAllowed: refusal.Invalid, frame.InvalidField: refusal.Invalid,
	frame.PreconditionFailed: refusal.Invalid, frame.UnknownTransaction: refusal.Invalid, frame.NotImplemented: refusal.Unsupported,
	frame.Locked: refusal.Locked, frame.Deleted: refusal.QueueGone, frame.MessageTooLarge: refusal.TooLarge, frame.RolledBack: refusal.Nacked,
}

func refusalOf(e *frame.Error) refusal.Refusal {
	if origin, is := errors.AsType[*amqp.Error](e.Origin); is {
		return refusal.Of(origin)
	}
	return refusal.New(cmp.Or(reasons[e.Condition], refusal.ProtocolError), e.Error())
}

// count counts an error that the client is about to get. e may be nil.
func (c *conn) count(e *frame.Error) {
	if e == nil {
		return
	}
	r := refusalOf(e)
	if r.Reason == refusal.Absent { // the check was the codec's own
		r.Reason = refusal.NotFound
	}
	refusal.Report(c.broker, r)
}

// Close implements [protocol.Codec].
func (c *conn) Close(e *amqp.Error) { c.close(errorOf(e)) }

// CloseChannel implements [protocol.Codec].
func (c *conn) CloseChannel(channel uint16, e *amqp.Error) {
	if s := c.session(channel); s != nil {
		_ = s.fail(e)
	}
}

// close closes the connection, once. e may be nil.
func (c *conn) close(e *frame.Error) {
	c.count(e)
	if c.state < awaitOpen {
		c.refuse(nil)
	} else if c.state < closing {
		c.state = closing
		c.broker.Close(encoded(frame.Append(nil, 0, frame.KindClose, e.Encode())), closeLinger)
	}
}

// refuse ends a connection that has not got as far as its open.
func (c *conn) refuse(last protocol.Method) {
	c.state = silent
	c.broker.Close(last, refusalLinger)
}

// End implements [protocol.Ender]. The broker ends consumers and deletes temporary queues itself.
func (c *conn) End() {
	for _, stop := range c.stops {
		stop()
	}
	for _, s := range c.sessions {
		if s != nil {
			s.release()
		}
	}
}
