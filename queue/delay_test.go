package queue

import (
	"cmp"
	"slices"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

// Messages leave in the order of their due times and not before, on the leader, after it has been a follower,
// and on a replica.
func TestDelayAll(t *testing.T) {
	const n = 1000
	s := policy.NewSettings(policy.Classic)
	s.DeadLetter = true
	for _, role := range []string{"leader", "leader again", "replica"} {
		var fx Effects
		q := New(1, true, s)
		q.DelayAll()
		for i := range int64(n) {
			q.Offer(1, &Message{Pos: store.Pos(i + 1), TTL: -1, Size: 1, Persistent: true, Due: 1 + i*7%n}, &fx)
		}
		switch role {
		case "leader again":
			q.Follow(&fx)
		case "replica":
			q = New(1, true, s)
			q.DelayAll()
			q.Restore(fx.Persist, 0)
		}
		q.Tick(n/2, &fx)
		if len(fx.DeadLetter) != n/2 || q.Waiting() != n/2 || q.Deadline() != n/2+1 {
			t.Errorf("%s: %d have left, %d wait, and the next is due at %d", role, len(fx.DeadLetter), q.Waiting(), q.Deadline())
		}
		q.ExpireEarly(n/2, n, &fx)
		sorted := slices.IsSortedFunc(fx.DeadLetter, func(a, b Dead) int { return cmp.Compare(a.Expiry, b.Expiry) })
		if st := q.Stats(); len(fx.DeadLetter) != n || !sorted || st.ReadyBytes|st.UnackedBytes|st.WaitingBytes != 0 {
			t.Errorf("%s: %d have left, in order: %t; %+v", role, len(fx.DeadLetter), sorted, st)
		}
	}
}
