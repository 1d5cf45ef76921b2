package queue

import (
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

func TestReturnPutsBackInFront(t *testing.T) {
	for _, s := range []policy.Settings{classic(), policy.NewSettings(policy.Quorum)} {
		q, fx := New(1, true, s), &Effects{}
		q.Publish(1, Message{TTL: -1, Size: 1}, fx)
		q.Publish(1, Message{TTL: -1, Size: 2}, fx)
		first, _ := q.Get(1, false, fx)
		q.Return(1, nil, []store.Range{{From: first.Seq, To: first.Seq}}, fx)
		if again, _ := q.Get(1, false, fx); again.Size != 1 || !again.Redelivered || q.Ready() != 1 || q.Unacked() != 1 {
			t.Errorf("got %+v; %d ready, %d unacknowledged", again, q.Ready(), q.Unacked())
		}
	}
}
