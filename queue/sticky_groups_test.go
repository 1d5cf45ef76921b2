package queue

import (
	"fmt"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

func (r *viewRun) ackAll() {
	for len(r.held) > 0 {
		d := r.held[0]
		r.held = r.held[1:]
		r.q.Settle(r.now, d.Consumer, []store.Range{{From: d.Seq, To: d.Seq}}, Ack, &r.fx)
		r.perform()
	}
}

func TestStickyGroups_FollowTheirHolder(t *testing.T) {
	r := newViewRun(t, 0, policy.Classic, func(s *policy.Settings) { s.JMSGroups = true })
	a, b := r.subscribe(&Consumer{Credit: &Credit{Flow: Flow{UpTo: 2}}}), r.subscribe(&Consumer{})
	expect := func(want string) {
		t.Helper()
		r.perform()
		if got := fmt.Sprintf("%d %d", r.got[a], r.got[b]); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	for _, group := range []uint64{1, 1, 1, 1, 2, 0, 1, 1} {
		r.publish('a', Message{TTL: -1, Group: group})
	}
	expect("[1 2] [5 6]")
	a.Credit.UpTo = 4
	r.q.CreditChanged(r.now, a, &r.fx)
	expect("[1 2 3 4] [5 6]")
	r.ackAll()
	expect("[1 2 3 4] [5 6 7 8]")
}

func TestStickyGroups_SurviveAFailover(t *testing.T) {
	r := newViewRun(t, 0, policy.Quorum, func(s *policy.Settings) { s.JMSGroups = true })
	for range 3 {
		r.publish('a', Message{TTL: -1, Group: 1})
	}
	r.q.Follow(&r.fx)
	r.q.Suspend()
	r.q.Begin(r.now, &r.fx)
	other, holder := r.subscribe(&Consumer{}), &Consumer{}
	r.q.Claim(holder, []uint64{r.q.Head()})
	r.subscribe(holder)
	r.q.Resume(r.now, &r.fx)
	r.perform()
	if len(r.got[other]) > 0 || len(r.got[holder]) != 2 {
		t.Errorf("the holder got %d, and the other %d", r.got[holder], r.got[other])
	}
}

// No group is ever with two consumers, and no message stays parked.
func TestStickyGroups_Random(t *testing.T) {
	for seed := range uint64(100) {
		r := newViewRun(t, seed, []policy.Kind{policy.Classic, policy.Quorum}[seed%2], func(s *policy.Settings) {
			s.JMSGroups, s.DeadLetter, s.TwoPriorities = true, seed%3 == 0, seed%4 == 1
		})
		for range 300 {
			r.step()
			if err := r.q.Verify(); err != nil {
				t.Fatal(seed, err)
			}
			holders := map[uint64]*Consumer{}
			for _, d := range r.held {
				group := r.q.ring.detailsOf(d.Seq).group.get(d.Seq)
				if group != 0 && holders[group] != nil && holders[group] != d.Consumer {
					t.Fatalf("seed %d: group %d has two consumers", seed, group)
				}
				holders[group] = d.Consumer
			}
		}
		r.subscribe(&Consumer{})
		r.now += 10
		for r.work() || len(r.held) > 0 {
			r.ackAll()
		}
		if r.q.Ready() > 0 || r.q.hasStickyGroups() {
			t.Fatalf("seed %d: %d messages and %d groups are left", seed, r.q.Ready(), len(r.q.tables.sticky.of))
		}
	}
}

// A policy can turn the groups off and on while the queue has messages, and a leader may begin in either state.
func TestStickyGroups_ChangeOfPolicyStrandsNothing(t *testing.T) {
	for seed := range uint64(60) {
		var settings policy.Settings
		r := newViewRun(t, seed, []policy.Kind{policy.Classic, policy.Quorum}[seed%2], func(s *policy.Settings) { settings = *s })
		for range 6 {
			settings.JMSGroups = !settings.JMSGroups
			r.q.Configure(r.now, settings, &r.fx)
			r.perform()
			r.finishWork()
			if r.IntN(2) == 0 {
				r.q.Follow(&r.fx)
				r.consumers, r.held = nil, nil
				r.q.SetSource(r)
				r.q.Begin(r.now, &r.fx)
			}
			for range 60 {
				r.step()
			}
		}
		r.subscribe(&Consumer{})
		r.now += 10
		for r.work() || len(r.held) > 0 {
			r.ackAll()
		}
		if r.q.Ready() > 0 || r.q.hasStickyGroups() {
			t.Errorf("seed %d: %d messages and %d groups are left", seed, r.q.Ready(), len(r.q.tables.sticky.of))
		}
	}
}
