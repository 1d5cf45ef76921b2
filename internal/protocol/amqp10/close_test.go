package amqp10

import (
	"testing"

	"amqpd/amqp"
	"amqpd/internal/protocol/amqp10/frame"
)

func TestRefusalOfAConsumer(t *testing.T) {
	down := amqp.NotFound(0, "home node 'a' of durable queue 'q' in vhost '/' is down or inaccessible").Because(amqp.CauseUnavailable)
	for _, c := range []struct {
		err         error
		replicated  bool
		condition   string
		endsSession bool
	}{
		{amqp.NotFound(0, "no queue 'node' in vhost '/'"), true, frame.NotFound, false},
		{down, false, frame.InternalError, false},
		{down, true, frame.InternalError, true},
		{amqp.AccessRefused(0, "refused").Because(amqp.CausePermission), false, frame.Unauthorized, true},
		{amqp.AccessRefused(0, "the login backend did not answer").Because(amqp.CauseLoginBackend), false, frame.InternalError, true},
	} {
		l, e := &link{out: &outLink{replicated: c.replicated}}, errorOf(c.err)
		if e.Condition != c.condition || l.endsSession(e) != c.endsSession {
			t.Errorf("%+v: got %s, and the session ends: %v", c, e.Condition, l.endsSession(e))
		}
	}
}
