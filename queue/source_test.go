package queue

import (
	"math/rand/v2"
	"slices"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

// fewMessages is a Source that has only what was read last.
type fewMessages struct{ has []store.Pos }

func (s *fewMessages) Has(pos store.Pos) bool { return slices.Contains(s.has, pos) }

func (s *fewMessages) read(q *Queue, now int64) {
	s.has = nil
	for pos := range q.Upcoming(now, 10) {
		if s.has = append(s.has, pos); len(s.has) == 10 {
			break
		}
	}
}

// A queue whose messages are cold gives them out in the same order, and Upcoming predicts that order.
func TestSource_KeepsTheOrder(t *testing.T) {
	const messages, now = 500, 10_000
	for name, change := range map[string]func(s *policy.Settings, m *Message, n int){
		"plain":      func(*policy.Settings, *Message, int) {},
		"priorities": func(s *policy.Settings, m *Message, n int) { s.MaxPriority, m.Priority = 9, uint8(n%10) },
		"quorum": func(s *policy.Settings, m *Message, n int) {
			s.Kind, s.TwoPriorities, m.Priority = policy.Quorum, true, uint8(n%10)
		},
		"delayed": func(_ *policy.Settings, m *Message, n int) { m.Due = int64(2 + n) },
	} {
		run := func(source *fewMessages) (order []store.Pos, reads int) {
			s, _ := policy.Resolve(policy.Classic, nil, nil, nil)
			change(&s, new(Message), 0)
			q, rnd, fx := New(1, true, s), rand.New(rand.NewPCG(1, 2)), new(Effects)
			for i := range messages {
				m := Message{Pos: store.Pos(i + 1), TTL: -1}
				change(&s, &m, rnd.IntN(1000))
				q.Publish(1, m, fx)
			}
			if source != nil {
				q.SetSource(source)
			}
			if err := q.Subscribe(now, &Consumer{NoAck: true}, fx); err != nil {
				t.Fatal(err)
			}
			for ; reads < messages; reads++ {
				if due := q.Deadline(); due != 0 && due <= now {
					q.Tick(now, fx)
				}
				before := len(order)
				for _, d := range fx.Deliver {
					order = append(order, d.Pos)
				}
				if source != nil && !slices.Equal(order[before:], source.has) {
					t.Fatalf("%s: used %v after reading %v", name, order[before:], source.has)
				}
				if fx.Reset(); !q.Stalled() {
					break
				}
				source.read(q, now)
				q.Loaded(now, fx)
				if err := q.Verify(); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
			return order, reads
		}
		want, _ := run(nil)
		if got, reads := run(new(fewMessages)); len(got) != messages || !slices.Equal(got, want) {
			t.Errorf("%s: %d messages in %d reads", name, len(got), reads)
		}
	}
}

// A consumer gets what was read for it, although that has expired meanwhile.
func TestSource_ConsumerIsNotStarvedByExpiry(t *testing.T) {
	s, _ := policy.Resolve(policy.Classic, nil, nil, nil)
	q, source, fx := New(1, true, s), new(fewMessages), new(Effects)
	q.SetSource(source)
	q.Publish(1, Message{Pos: 1, TTL: 10}, fx)
	if err := q.Subscribe(5, &Consumer{}, fx); err != nil {
		t.Fatal(err)
	}
	source.read(q, 5)
	read := source.has
	source.has = nil
	q.Publish(20, Message{Pos: 2, TTL: 10}, fx)
	source.has = read
	if q.Loaded(25, fx); len(fx.Deliver) != 1 || fx.Deliver[0].Pos != 1 {
		t.Errorf("delivered %+v", fx.Deliver)
	}
}
