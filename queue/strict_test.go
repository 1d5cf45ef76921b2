package queue

import (
	"math/rand/v2"
	"slices"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

func quorumIn(generation int) func(*policy.Settings) {
	return func(s *policy.Settings) { *s = policy.NewSettings(policy.Quorum).InGeneration(generation) }
}

// restartedIn returns the queue that a generation recovers from all that r has logged.
func (r *rig) restartedIn(generation int) *rig {
	live := slices.DeleteFunc(slices.Clone(r.fx.Persist), func(e store.Entry) bool {
		return slices.ContainsFunc(r.fx.Settled, func(s store.Range) bool { return s.From <= e.Seq && e.Seq <= s.To })
	})
	next := newRig(r.t, quorumIn(generation), live...)
	next.now, next.fx.Persist = r.now, live
	return next
}

func (r *rig) returns(how Settlement) Delivery {
	r.t.Helper()
	d, ok := r.Get(r.now, false, &r.fx)
	if !ok {
		r.t.Fatal("no message is ready")
	}
	r.Settle(r.now, nil, []store.Range{{From: d.Seq, To: d.Seq}}, how, &r.fx)
	r.pass(0)
	return d
}

func TestStrict_Order(t *testing.T) {
	r := newRig(t, quorumIn(43))
	r.offer(Message{Pos: 1, HasPriority: true}, Accepted)
	r.returns(Requeue)
	r.offer(Message{Pos: 2}, Accepted)
	for _, p := range []uint8{0, 3, 4, 5, 6, 31, 200} {
		r.offer(Message{Pos: 100 + store.Pos(p), Priority: p, HasPriority: true}, Accepted)
	}
	want := []store.Pos{1, 131, 300, 106, 105, 2, 104, 103, 100}
	var peeked, browsed []store.Pos
	for e := range r.Peek() {
		peeked = append(peeked, e.Pos)
	}
	r.Upcoming(r.now, 99)(func(pos store.Pos, _ uint32) bool {
		browsed = append(browsed, pos)
		return true
	})
	if counts := r.ByPriority(); !slices.Equal(peeked, want) || !slices.Equal(browsed, want) || counts[31] != 2 || counts[0] != 1 {
		t.Errorf("peeked %v, upcoming %v, by priority %v", peeked, browsed, counts)
	}
	r.restartedIn(43).gets(want...)
	r.restartedIn(4).gets(1, 105, 106, 2, 131, 300, 100, 103, 104)
	r.restartedIn(3).gets(1, 2, 100, 103, 104, 105, 106, 131, 300)
	r.gets(want...)
}

func TestFreeReturns(t *testing.T) {
	r := newRig(t, quorumIn(43))
	r.offer(Message{Pos: 1}, Accepted)
	for range 100 {
		r.returns(Requeue)
	}
	r.returns(Fail)
	for generation, want := range map[int]uint32{4: 0, 43: 101} {
		after := r.restartedIn(generation)
		if d := after.returns(Requeue); d.Count != 1 || d.Acquired != want {
			t.Errorf("generation %d: %+v", generation, d)
		}
		after.gets(1)
	}
	for range 20 {
		r.returns(Fail)
	}
	if r.ring.live != 0 {
		t.Errorf("%d entries outlast the delivery limit", r.ring.live)
	}
}

func TestRetryAt_SurvivesARestart(t *testing.T) {
	r := newRig(t, quorumIn(4))
	r.offer(Message{Pos: 1}, Accepted)
	d, _ := r.Get(r.now, false, &r.fx)
	r.RetryAt(r.now, d.Seq, r.now+500)
	r.Settle(r.now, nil, []store.Range{{From: d.Seq, To: d.Seq}}, Decline, &r.fx)
	for _, r := range []*rig{r.restartedIn(43), r} {
		if first, last := r.DelayedBetween(); first != r.now+500 || last != first {
			t.Errorf("delayed from %d to %d", first, last)
		}
		r.pass(499)
		r.gets()
		r.pass(1)
		r.returns(Decline)
		r.gets(1)
	}
}

func TestReleases_CountTowardsTheLimitOnlyInGeneration4(t *testing.T) {
	for generation, counts := range map[int]bool{3: false, 4: true, 43: false} {
		for _, last := range []Settlement{Decline, Fail} {
			r := newRig(t, quorumIn(generation))
			r.offer(Message{Pos: 1}, Accepted)
			for range 10 {
				r.returns(Decline)
				r.returns(Release)
				r.returns(Fail)
			}
			r = r.restartedIn(generation)
			r.returns(Release)
			before := r.Ready()
			r.returns(last)
			if before != 1 || (r.Ready() == 0) != counts {
				t.Errorf("generation %d: %d messages after 20 returns, and %d after 21", generation, before, r.Ready())
			}
		}
	}
}

func TestReleases_GoToTheTailWithoutALimitOnlyInGeneration4(t *testing.T) {
	for generation, want := range map[int]store.Pos{3: 1, 4: 2, 43: 1} {
		r := newRig(t, func(s *policy.Settings) {
			quorumIn(generation)(s)
			s.DeliveryLimit = -1
		})
		r.offer(Message{Pos: 1}, Accepted)
		r.offer(Message{Pos: 2}, Accepted)
		r.returns(Release)
		r.returns(Decline)
		d, _ := r.Get(r.now, false, &r.fx)
		if d.Pos != want || r.Ready() != 1 {
			t.Errorf("generation %d: message %d is first, and %d follow", generation, d.Pos, r.Ready())
		}
	}
}

type switchGate struct{ closed bool }

func (g *switchGate) Take() bool { return !g.closed }

func TestDisconnected(t *testing.T) {
	for _, returns := range []bool{false, true} {
		r := newRig(t, func(s *policy.Settings) {
			s.Kind, s.SingleActiveConsumer, s.DisconnectedTimeout = policy.Quorum, true, 60_000
		})
		gate := new(switchGate)
		lost, other, back := &Consumer{Prefetch: 2, Gate: gate}, new(Consumer), new(Consumer)
		subscribe := func(c *Consumer) {
			if err := r.Subscribe(r.now, c, &r.fx); err != nil {
				t.Fatal(err)
			}
		}
		subscribe(lost)
		subscribe(other)
		for pos := range store.Pos(3) {
			r.offer(Message{Pos: pos + 1}, Accepted)
		}
		gate.closed = true
		r.fx.Reset()
		r.Leave(r.now, Leaving{Consumers: []*Consumer{lost}, Held: []store.Range{{From: 1, To: 2}}, Disconnected: true}, &r.fx)
		r.pass(30_000)
		next, want, wait := other, []store.Pos{1, 2, 3}, int64(30_000)
		if returns {
			r.Claim(back, []uint64{1})
			subscribe(back)
			r.pass(0)
			next, want, wait = back, want[1:], claimGrace
		}
		r.pass(wait - 1)
		early := len(r.fx.Deliver)
		r.pass(1)
		matches := func(d Delivery, pos store.Pos) bool { return d.Pos == pos && d.Consumer == next && d.Count == 0 }
		if early > 0 || !slices.EqualFunc(r.fx.Deliver, want, matches) {
			t.Errorf("the client returns: %t; %d deliveries too early, then %+v", returns, early, r.fx.Deliver)
		}
	}
}

// A browser reads through a view, which has an order of its own.
func TestStrict_OrderOfAView(t *testing.T) {
	r := newRig(t, quorumIn(43))
	browser := &Consumer{Browses: true, NoAck: true, Credit: new(Credit)}
	if err := r.Subscribe(r.now, browser, &r.fx); err != nil {
		t.Fatal(err)
	}
	for _, p := range []uint8{3, 4, 9, 1, 5, 20} {
		r.Examine(r.now, nil)
		r.offer(Message{Pos: store.Pos(p), Priority: p, HasPriority: true}, Accepted)
	}
	browser.Credit.UpTo = 9
	r.CreditChanged(r.now, browser, &r.fx)
	if !slices.EqualFunc(r.fx.Deliver, []store.Pos{20, 9, 5, 4, 3, 1}, func(d Delivery, pos store.Pos) bool { return d.Pos == pos }) {
		t.Errorf("%+v", r.fx.Deliver)
	}
}

// Both counts of every message stay right through all kinds of returns, annotations, waits and restarts.
func TestFreeReturns_Random(t *testing.T) {
	for seed := range uint64(10) {
		random, r := rand.New(rand.NewPCG(seed, 0)), newRig(t, quorumIn(43))
		const n = 300
		var failures, returns [n + 1]int
		for pos := range store.Pos(n) {
			r.offer(Message{Pos: pos + 1, Priority: uint8(random.IntN(40)), HasPriority: true}, Accepted)
		}
		for left := n; left > 0; r.pass(10) {
			how := []Settlement{Ack, Requeue, Fail, Release, Decline}[random.IntN(5)]
			var held []store.Range
			for range min(random.IntN(90), r.Ready()) {
				d, _ := r.Get(r.now, false, &r.fx)
				if int(d.Count) != failures[d.Pos] || int(d.Acquired) != returns[d.Pos] {
					t.Fatalf("seed %d: %+v after %d failures in %d returns", seed, d, failures[d.Pos], returns[d.Pos])
				}
				if random.IntN(5) == 0 {
					d.Seq = r.Replace(r.now, d.Seq, d.Pos, nil, &r.fx)
					r.RetryAt(r.now, d.Seq, r.now+random.Int64N(30))
				}
				held = appendSeq(held, d.Seq)
				returns[d.Pos]++
				switch how {
				case Ack:
					left--
				case Fail:
					failures[d.Pos]++
				}
			}
			r.Settle(r.now, nil, held, how, &r.fx)
			if random.IntN(8) == 0 {
				r = r.restartedIn(43)
			}
			if r.Ready()+r.Waiting() != left || left == 0 && r.ring.live != 0 {
				t.Fatalf("seed %d: %+v in %d entries, want %d messages", seed, r.Stats(), r.ring.live, left)
			}
		}
	}
}

// An operator who knows that the node will not return lowers the timeout.
func TestDisconnected_FollowsAChangedTimeout(t *testing.T) {
	r := newRig(t, func(s *policy.Settings) { s.Kind, s.DisconnectedTimeout = policy.Quorum, 3600_000 })
	r.offer(Message{Pos: 1}, Accepted)
	r.Get(r.now, false, &r.fx)
	r.Leave(r.now, Leaving{Held: []store.Range{{From: 1, To: 1}}, Disconnected: true}, &r.fx)
	r.gets()
	r.Configure(r.now, policy.NewSettings(policy.Quorum), &r.fx)
	r.gets(1)
}

// A group goes on after its messages were claimed twice: after a failover, and after a lost connection.
func TestDisconnected_FreesItsGroups(t *testing.T) {
	for name, grouping := range map[string]func(*policy.Settings){
		"sticky":  func(s *policy.Settings) { s.JMSGroups = true },
		"ordered": func(s *policy.Settings) { s.GroupBy = "g" },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(s *policy.Settings) {
				s.Kind, s.DisconnectedTimeout = policy.Quorum, 60_000
				grouping(s)
			})
			r.offer(Message{Pos: 1, Group: 7}, Accepted)
			r.offer(Message{Pos: 2, Group: 7}, Accepted)
			held, back := []store.Range{{From: 2, To: 2}}, new(Consumer)
			r.Claim(new(Consumer), []uint64{2})
			r.Leave(r.now, Leaving{Held: held, Disconnected: true}, &r.fx)
			r.Claim(back, []uint64{2})
			r.Settle(r.now, back, held, Ack, &r.fx)
			err := r.Subscribe(r.now, new(Consumer), &r.fx)
			r.pass(0)
			if err != nil || len(r.fx.Deliver) != 1 {
				t.Errorf("delivered %+v: %v", r.fx.Deliver, err)
			}
		})
	}
}

// Each message leaves at exactly its 21st counted return, through annotations, waits and restarts.
func TestReleases_Random(t *testing.T) {
	const n, limit = 200, 20
	for seed := range uint64(5) {
		random, r := rand.New(rand.NewPCG(seed, 0)), newRig(t, quorumIn(4))
		var returns [n + 1]uint32
		for pos := range store.Pos(n) {
			r.offer(Message{Pos: pos + 1}, Accepted)
		}
		for ; !r.Empty(); r.pass(10) {
			how := []Settlement{Requeue, Fail, Release, Decline}[random.IntN(4)]
			var held []store.Range
			for range min(random.IntN(90), r.Ready()) {
				d, _ := r.Get(r.now, false, &r.fx)
				if max(uint32(d.Count), d.Acquired) != returns[d.Pos] || returns[d.Pos] > limit {
					t.Fatalf("seed %d: %+v after %d returns", seed, d, returns[d.Pos])
				}
				if random.IntN(5) == 0 {
					d.Seq = r.Replace(r.now, d.Seq, d.Pos, nil, &r.fx)
					r.RetryAt(r.now, d.Seq, r.now+random.Int64N(30))
				}
				held = appendSeq(held, d.Seq)
				if how != Release {
					returns[d.Pos]++
				}
			}
			r.Settle(r.now, nil, held, how, &r.fx)
			if random.IntN(8) == 0 {
				r = r.restartedIn(4)
			}
		}
		if fewest := slices.Min(returns[1:]); fewest != limit+1 {
			t.Errorf("seed %d: a message has left after %d returns", seed, fewest)
		}
	}
}
