package amqp091

import (
	"testing"

	"amqpd/amqp"
	"amqpd/internal/protocol/refusal"
)

// The least that an error can end is a channel.
func TestFail_EndsWhatItsReasonSays(t *testing.T) {
	exceptions := map[refusal.Reason]bool{
		refusal.Expired:     true, // the connection stays, for update-secret
		refusal.Unsupported: true, // 540 and 541 are connection errors
		refusal.Internal:    true,
	}
	for reason, e := range map[refusal.Reason]*amqp.Error{
		refusal.Permission:      amqp.AccessRefused(0, "access to queue 'q' refused"),
		refusal.LoginBackend:    amqp.AccessRefused(0, "the login backend did not answer").Because(amqp.CauseLoginBackend),
		refusal.Expired:         amqp.AccessRefused(0, "the token has expired").Because(amqp.CauseExpired),
		refusal.NotFound:        amqp.NotFound(amqp.MethodBasicConsume, "no queue 'q'"),
		refusal.Absent:          amqp.NotFound(amqp.MethodQueueDeclare, "no queue 'q'"),
		refusal.Unavailable:     amqp.NotFound(0, "the queue's node went down").Because(amqp.CauseUnavailable),
		refusal.Locked:          amqp.ResourceLocked(0, "cannot obtain exclusive access"),
		refusal.Inequivalent:    amqp.PreconditionFailed(0, "inequivalent arg").Because(amqp.CauseInequivalent),
		refusal.Limit:           amqp.PreconditionFailed(0, "queue limit is reached").Because(amqp.CauseLimit),
		refusal.TooLarge:        amqp.PreconditionFailed(0, "message size 2 is larger than 1").Because(amqp.CauseTooLarge),
		refusal.UnknownTag:      amqp.PreconditionFailed(0, "unknown delivery tag 1").Because(amqp.CauseUnknownTag),
		refusal.ConsumerTimeout: amqp.PreconditionFailed(0, "delivery acknowledgement on channel 1 timed out").Because(amqp.CauseConsumerTimeout),
		refusal.Invalid:         amqp.PreconditionFailed(0, "invalid arg"),
		refusal.Login:           amqp.NotAllowed(0, "New secret was refused").Because(amqp.CauseLogin),
		refusal.Unsupported:     amqp.NotImplemented(0, "immediate=true"),
		refusal.ProtocolError:   amqp.UnexpectedFrame(0, "expected content header"),
		refusal.Internal:        amqp.InternalError(),
		refusal.Shutdown:        amqp.ConnectionForced("broker forced connection closure").Because(amqp.CauseShutdown),
		refusal.Operator:        amqp.ConnectionForced("by an operator"),
	} {
		b := newFakeBroker(t)
		b.feed(handshake(), 4096)
		err := b.codec.(*conn).fail(1, e)
		got := refusal.Of(e).Reason
		if err != nil || got != reason {
			t.Errorf("%v is %s, want %s: %v", e, got, reason, err)
		}
		asStated := b.closed == (reason.Traits().Ends == refusal.Connection)
		if asStated == exceptions[reason] {
			t.Errorf("%s closes the connection: %t", reason, b.closed)
		}
	}
}
