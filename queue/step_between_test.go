package queue

import (
	"slices"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

// These tests let something happen between two steps, and expect what would follow a single step.

// holding returns a queue with a budget of 8, whose consumer holds the messages 1 to n. The first 20 expire after 100 ms.
func holding(t *testing.T, s policy.Settings, n int) (*stepper, Leaving) {
	setBudget(t, 8, 1000)
	r := newStepper(t, s, true)
	c := r.consume(n)
	for i := range n {
		m := Message{Pos: store.Pos(i + 1), TTL: -1}
		if i < 20 {
			m.TTL = 100
		}
		r.publish(m)
	}
	return r, Leaving{Consumers: []*Consumer{c}, Held: []store.Range{{From: 1, To: uint64(n)}}}
}

func TestSteps_OverflowSparesALaterRequeue(t *testing.T) {
	s := policy.NewSettings(policy.Classic)
	r, l := holding(t, s, 1)
	for pos := range store.Pos(100) {
		r.publish(Message{Pos: pos + 2, TTL: -1})
	}
	s.MaxLength = 2
	r.Configure(r.now, s, &r.fx)
	r.perform()
	r.Settle(r.now, l.Consumers[0], l.Held, Requeue, &r.fx)
	r.finish()
	if !slices.Equal(r.delivered, []store.Pos{1, 1}) || r.Ready() != 2 {
		t.Fatalf("delivered %v, and %d are ready", r.delivered, r.Ready())
	}
}

func TestSteps_FreeConsumerGoesBeforeTheLimitAfterExpiry(t *testing.T) {
	s := policy.NewSettings(policy.Classic)
	s.MaxLength = 2
	r, l := holding(t, s, 40)
	r.consume(100)
	r.now += 200
	r.Leave(r.now, l, &r.fx)
	r.finish()
	if r.Unacked() != 20 {
		t.Fatalf("the free consumer has got %v of the 20 unexpired messages", r.delivered[40:])
	}
}

func TestSteps_PublishDoesNotOvertakeARequeue(t *testing.T) {
	for _, filter := range []Filter{nil, letters("a")} {
		setBudget(t, 8, 1000)
		r := newViewRun(t, 0, policy.Quorum, func(s *policy.Settings) { s.DeliveryLimit = 1 })
		r.q.LimitSteps()
		first := r.subscribe(&Consumer{})
		for range 8 { // the first step makes none ready
			r.publish('a', Message{TTL: -1, Deliveries: 1})
		}
		r.publish('a', Message{TTL: -1})
		second := r.subscribe(&Consumer{NoAck: true, Filter: filter})
		r.finishWork()
		r.q.Leave(r.now, Leaving{Consumers: []*Consumer{first}, Held: []store.Range{{From: 1, To: 9}}}, &r.fx)
		r.perform()
		r.consumers = r.consumers[1:]
		if r.q.PassThrough(r.now, 0) != nil {
			t.Errorf("filter %v: a message passes through", filter)
		}
		r.publish('a', Message{TTL: -1})
		r.finishWork()
		if !slices.Equal(r.got[second], []store.Pos{9, 10}) {
			t.Errorf("filter %v: delivered %v", filter, r.got[second])
		}
	}
}

func TestSteps_DrainWaitsForMessagesThatAStepReleases(t *testing.T) {
	setBudget(t, 8, 1000)
	for _, purges := range []bool{false, true} {
		r := newViewRun(t, 0, policy.Classic, func(s *policy.Settings) { s.GroupBy = "g" })
		r.q.LimitSteps()
		c := r.subscribe(&Consumer{Filter: letters("b"), Credit: new(Credit)})
		for group := range uint64(20) {
			r.publish('a', Message{TTL: -1, Group: group + 1})
		}
		if purges {
			r.q.Purge(r.now, &r.fx)
			r.publish('b', Message{TTL: -1, Group: 20})
		} else {
			r.publish('b', Message{TTL: -1})
			first := r.subscribe(&Consumer{})
			r.q.Leave(r.now, Leaving{Consumers: []*Consumer{first}, Held: []store.Range{{From: 1, To: 21}}}, &r.fx)
			r.consumers = r.consumers[:1]
		}
		c.Credit.Flow = Flow{UpTo: 2, Drain: true}
		r.q.CreditChanged(r.now, c, &r.fx)
		r.perform()
		r.finishWork()
		if len(r.got[c]) != 1 {
			t.Errorf("purges %t: the drain has found %v", purges, r.got[c])
		}
	}
}

// What the store and the replicas keep after the first step of a purge is what they keep after the last.
func TestSteps_PurgeIsSettledAtOnce(t *testing.T) {
	purgeOfPrepared(t, (*stepper).finish)
	purgeOfPrepared(t, func(r *stepper) {
		r.Follow(&r.fx)
		r.stepped = false // Follow has no budget
		r.perform()
		if r.Ready() != 2 || r.ring.live != 2 {
			t.Errorf("the deposed leader has %d entries, of which %d are ready", r.ring.live, r.Ready())
		}
	})
}

// purgeOfPrepared checks the first step of a purge, and that finish releases the rest.
func purgeOfPrepared(t *testing.T, finish func(*stepper)) {
	r, _ := holding(t, policy.NewSettings(policy.Classic), 2)
	r.LogAll(true)
	for i := range byte(100) {
		key := store.Key{1, i}
		r.publish(Message{Pos: store.Pos(i) + 3, TTL: -1, Key: key, Role: Prepare})
		if i%2 == 0 {
			r.Publish(r.now, Message{Key: key, Role: Commit}, &r.fx)
			r.perform()
		}
	}
	all := []store.Range{{From: 1, To: r.NextSeq()}}
	stored := r.LiveIn(all)
	r.Purge(r.now, &r.fx)
	for _, gone := range r.fx.Settled {
		stored = slices.DeleteFunc(stored, func(seq uint64) bool { return gone.From <= seq && seq <= gone.To })
	}
	r.perform()
	held := []uint64{1, 2}
	if !r.Purging() || !slices.Equal(stored, held) || !slices.Equal(r.LiveIn(all), held) {
		t.Fatalf("purging %t: the store keeps %v, and a new replica would get %v", r.Purging(), stored, r.LiveIn(all))
	}
	finish(r)
	if len(r.released) != 100 {
		t.Fatalf("%d messages are released", len(r.released))
	}
}

func TestSteps_CommitsThatExpireBeforeTheyAreSafe(t *testing.T) {
	setBudget(t, 2, 100)
	r := newRig(t, nil)
	r.LimitSteps()
	for i := uint64(1); i <= 5; i++ {
		r.Offer(r.now, &Message{Pos: store.Pos(i), TTL: 10, Key: keyOf(i), Role: Prepare}, &r.fx)
		r.Offer(r.now, &Message{TTL: -1, Key: keyOf(i), Role: Commit}, &r.fx)
	}
	r.now += 20
	r.fx.Reset()
	r.SetDurable(r.now, r.NextSeq(), &r.fx)
	for _, want := range []int{3, 1, 0} {
		if r.Waiting() != want || r.Ready() != 0 || want > 0 && r.Deadline() > r.now {
			t.Fatalf("%d wait, want %d; %d are ready, and the deadline is %d", r.Waiting(), want, r.Ready(), r.Deadline())
		}
		r.fx.Reset()
		r.Tick(r.now, &r.fx)
	}
}
