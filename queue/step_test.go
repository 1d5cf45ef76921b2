package queue

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

func setBudget(t *testing.T, entries, bytes int) {
	oldEntries, oldBytes := stepEntries, stepBytes
	stepEntries, stepBytes = entries, bytes
	t.Cleanup(func() { stepEntries, stepBytes = oldEntries, oldBytes })
}

// stepper performs the steps of a queue, checks each, and records what they did.
type stepper struct {
	*Queue
	t   *testing.T
	fx  Effects
	now int64

	delivered, dead, released []store.Pos
}

func newStepper(t *testing.T, s policy.Settings, stepped bool) *stepper {
	r := &stepper{Queue: New(1, true, s), t: t, now: 1000}
	if stepped {
		r.LimitSteps()
	}
	return r
}

func (r *stepper) perform() {
	r.t.Helper()
	for _, err := range []error{r.Verify(), r.VerifyStep(&r.fx)} {
		if err != nil {
			r.t.Fatal(err)
		}
	}
	most := max(len(r.fx.Release), len(r.fx.DeadLetter), len(r.fx.Renumbered))
	if r.stepped && most > stepEntries+2 {
		r.t.Fatalf("a step has %d effects of one kind", most)
	}
	for _, d := range r.fx.Deliver {
		r.delivered = append(r.delivered, d.Pos)
	}
	for _, d := range r.fx.DeadLetter {
		r.dead = append(r.dead, d.Pos)
	}
	r.released = append(r.released, r.fx.Release...)
	r.fx.Reset()
}

func (r *stepper) finish() {
	r.t.Helper()
	for r.perform(); r.MaySendOwed() || r.Deadline() != 0 && r.Deadline() <= r.now; r.perform() {
		r.Tick(r.now, &r.fx)
		r.SendOwed(nil, &r.fx)
	}
}

func (r *stepper) publish(m Message) {
	r.t.Helper()
	m.Persistent = true
	outcome := r.Offer(r.now, &m, &r.fx)
	if outcome != Accepted {
		r.t.Fatalf("message %d has the outcome %d", m.Pos, outcome)
	}
	r.SetDurable(r.now, r.NextSeq(), &r.fx)
	r.perform()
}

func (r *stepper) consume(prefetch int) *Consumer {
	r.t.Helper()
	c := &Consumer{Prefetch: prefetch}
	err := r.Subscribe(r.now, c, &r.fx)
	if err != nil {
		r.t.Fatal(err)
	}
	r.perform()
	return c
}

// disturb builds a random backlog, starts one operation on all of it, and lets a consumer in after the first step.
func disturb(t *testing.T, seed uint64, stepped bool) string {
	rnd := rand.New(rand.NewPCG(seed, 0))
	s := policy.NewSettings(policy.Kind(rnd.IntN(2)))
	s.DeadLetter, s.DeliveryLimit = rnd.IntN(4) > 0, rnd.Int64N(3)-1
	keys, groups := rnd.IntN(3) == 0, uint64(1)
	switch rnd.IntN(3) {
	case 0:
		s.GroupBy, groups = "g", 50
	case 1:
		s.MaxPriority, s.TwoPriorities = 9, true
	}
	r := newStepper(t, s, stepped)
	message := func(i int) Message {
		m := Message{Pos: store.Pos(i + 1), Size: rnd.Uint32N(100), TTL: int64(100 + i), Priority: uint8(rnd.IntN(10)), Group: rnd.Uint64N(groups)}
		if keys {
			m.Key = store.Key{1, byte(i)}
		}
		return m
	}
	for i := range 200 {
		r.publish(message(i))
	}
	switch seed % 4 {
	case 0:
		s.MaxLength, s.MaxBytes = 20, 1000
		r.Configure(r.now, s, &r.fx)
	case 1:
		r.now += 280
	case 2:
		c := r.consume(150)
		r.Leave(r.now, Leaving{Consumers: []*Consumer{c}, Held: []store.Range{{From: 1, To: 200}}}, &r.fx)
	case 3:
		r.Purge(r.now, &r.fx)
		r.perform()
		r.publish(message(256 + 150)) // with the key of a purged message
		if r.Ready() != 1 || r.Unacked() != 0 {
			t.Fatalf("seed %d: after a purge and a publish: %+v", seed, r.Stats())
		}
	}
	r.perform()
	r.consume(1000)
	r.finish()
	slices.Sort(r.released)
	if seed%4 == 1 && s.MaxPriority > 0 { // levels expire independently
		slices.Sort(r.dead)
		slices.Sort(r.delivered)
	}
	if seed%4 == 2 && s.MaxPriority > 0 && keys { // one step exhausts these in the order of their numbers
		slices.Sort(r.dead)
	}
	return fmt.Sprintf("delivered %v\ndead %v\nreleased %v\n%+v", r.delivered, r.dead, r.released, r.Stats())
}

func TestSteps_HaveTheResultOfOne(t *testing.T) {
	for seed := range uint64(120) {
		setBudget(t, 4096, 1<<20)
		want := disturb(t, seed, false)
		setBudget(t, 8, 150)
		got := disturb(t, seed, true)
		if got != want {
			t.Fatalf("seed %d in steps:\n%s\nat once:\n%s", seed, got, want)
		}
	}
}

// overflowing returns a queue of 100 messages that has just got a limit of 2.
func overflowing(t *testing.T, prepare func(*Queue)) *stepper {
	setBudget(t, 8, 1000)
	s := policy.NewSettings(policy.Classic)
	s.DeadLetter = true
	r := newStepper(t, s, true)
	for pos := range store.Pos(100) {
		r.publish(Message{Pos: pos + 1, Size: 10, TTL: -1})
	}
	prepare(r.Queue)
	s.MaxLength = 2
	r.Configure(r.now, s, &r.fx)
	r.finish()
	return r
}

func TestSteps_DeliveriesDoNotWaitForDeadLetters(t *testing.T) {
	r := overflowing(t, func(q *Queue) { q.Park(parkedSteps*stepEntries, 0) })
	r.consume(10)
	if len(r.dead) > 0 || !r.Owes() || !slices.Equal(r.delivered, []store.Pos{99, 100}) {
		t.Fatalf("dead-lettered %v, delivered %v", r.dead, r.delivered)
	}
	r.Park(-parkedSteps*stepEntries, 0)
	r.finish()
	if len(r.dead) != 98 || !slices.IsSorted(r.dead) || r.Owes() {
		t.Fatalf("dead-lettered %v", r.dead)
	}
}

func TestLetterNotes_LeaveNothingBehind(t *testing.T) {
	s := policy.NewSettings(policy.Classic)
	s.DeadLetter, s.MaxLength = true, 200
	r := newStepper(t, s, true)
	r.KeepLetters()
	for i := range 500 {
		r.publish(Message{Pos: store.Pos(i + 1), TTL: -1})
		r.NoteLetters(r.now, &r.fx)
		r.SendOwed(nil, &r.fx)
		for _, d := range r.fx.DeadLetter {
			r.EndLetters(appendSeq(nil, d.Seq), &r.fx)
		}
	}
	if r.ring.live != 200 || len(r.ring.details.of) != 0 || r.arrears.sentNotes != nil {
		t.Errorf("%d entries, %d chunks with details, and the notes %v", r.ring.live, len(r.ring.details.of), r.arrears.sentNotes)
	}
}

func TestSteps_ExpiryReadsNoMessage(t *testing.T) {
	s := policy.NewSettings(policy.Classic)
	s.DeadLetter = true
	r := newStepper(t, s, true)
	r.publish(Message{Pos: 1, TTL: 10})
	r.publish(Message{Pos: 2, TTL: 10, Due: r.now + 5})
	r.SetSource(new(fewMessages))
	r.Tick(r.now+100, &r.fx)
	if owed, _ := r.Owed(); owed != 2 || r.Stalled() {
		t.Errorf("%d are owed, and stalled is %t", owed, r.Stalled())
	}
}

func TestSteps_UnfinishedWorkKeepsItsEntries(t *testing.T) {
	for _, follows := range []bool{true, false} {
		r := overflowing(t, func(q *Queue) { q.Park(parkedSteps*stepEntries, 0) })
		r.fx.used.entries = stepEntries
		r.Purge(r.now, &r.fx)
		r.perform()
		if follows {
			r.Follow(&r.fx)
		} else {
			r.Delete(r.now, &r.fx)
		}
		r.perform()
		if r.Ready()+len(r.released) != 100 || follows != (r.Ready() == 98) {
			t.Fatalf("follows %t: %d are ready and %d released", follows, r.Ready(), len(r.released))
		}
	}
}
