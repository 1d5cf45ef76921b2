package queue

import (
	"math/rand/v2"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

// A trial accepts exactly the messages that the queue then takes, up to the first refusal.
func TestTrial_PredictsOffer(t *testing.T) {
	const now = 1000
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := policy.NewSettings([]policy.Kind{policy.Classic, policy.Quorum}[r.IntN(2)])
		s.MaxLength, s.MaxBytes = r.Int64N(9)-1, 20*r.Int64N(4)-1
		if r.IntN(3) > 0 {
			s.Overflow = policy.RejectPublish
		}
		keyed := s.Overflow == policy.RejectPublish && r.IntN(2) == 0
		if keyed { // the trial does not count the room that a rollback makes
			s.MaxLength, s.MaxBytes = -1, -1
		}
		q, fx := New(1, true, s), new(Effects)
		for range 8 {
			var messages []Message
			trial, accepted := q.Try(now), true
			for n := r.IntN(5); n >= 0 && accepted; n-- {
				m := Message{Pos: 1, TTL: -1, Size: r.Uint32N(12), Due: 2 * now * r.Int64N(2)}
				if keyed {
					m.Key, m.Role = store.Key{byte(1 + r.IntN(4))}, []Role{Plain, Prepare, Commit, Rollback}[r.IntN(4)]
				}
				messages, accepted = append(messages, m), trial.Accepts(&m)
			}
			for i, m := range messages {
				if want := accepted || i < len(messages)-1; (q.Publish(now, m, fx) != Refused) != want {
					t.Fatalf("seed %d: the trial says %t of message %d of %+v", seed, want, i, messages)
				}
			}
		}
	}
}
