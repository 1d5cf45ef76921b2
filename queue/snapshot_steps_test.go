package queue

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"amqpd/internal/plumbing/seqset"
	"amqpd/internal/policy"
	"amqpd/store"
)

// The queue is consumed, requeued, filled and purged between the steps. The snapshot must still be that of its last step, and
// its caller must end up with one reference for each message.
func TestSnapshotInSteps_IsThatOfItsLastStep(t *testing.T) {
	for seed := range uint64(30) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		q := filled(policy.NewSettings(policy.Kind(seed%2)), 20_000)
		references, s, next := map[store.Pos]int{}, NewSnapshot(Selection{}), store.Pos(1<<30)
		count := func(positions []store.Pos, by int) {
			for _, p := range positions {
				references[p] += by
			}
		}
		steps := 0
		for more := true; more; steps++ {
			var positions []store.Pos
			positions, more = q.FillSnapshot(s)
			if len(positions) > snapshotStep {
				t.Fatalf("a step has %d entries", len(positions))
			}
			count(positions, 1)
			var fx Effects
			for range rnd.IntN(3000) {
				if d, found := q.Get(1, false, &fx); found {
					q.Settle(1, nil, []store.Range{{From: d.Seq, To: d.Seq}}, []Settlement{Ack, Requeue}[rnd.IntN(2)], &fx)
				}
				if rnd.IntN(3) == 0 {
					next++
					q.Publish(1, Message{Pos: next, TTL: -1, Persistent: true}, &fx)
				}
				fx.Reset()
			}
			if rnd.IntN(20) == 0 {
				q.Purge(1, &fx)
			}
		}
		count(q.EndSnapshot(s, nil), 1)
		for positions := range s.Dropped() {
			count(positions, -1)
		}
		got, want := slices.Collect(s.All()), slices.Collect(q.Snapshot().All())
		same := func(a, b store.Entry) bool { return withoutDelivery(q, a) == withoutDelivery(q, b) }
		if !slices.EqualFunc(got, want, same) || s.Messages != int64(len(want)) || steps < 2 {
			t.Fatalf("seed %d: %d steps gave %d entries and count %d, want %d", seed, steps, len(got), s.Messages, len(want))
		}
		for _, e := range got {
			references[e.Pos]--
		}
		maps.DeleteFunc(references, func(_ store.Pos, n int) bool { return n == 0 })
		if len(references) > 0 {
			t.Fatalf("seed %d: %d positions have too many or too few references", seed, len(references))
		}
	}
}

// follower keeps a copy of a queue as a standby does.
type follower struct {
	entries map[uint64]store.Entry
	notes   seqset.Set
}

// withoutDelivery removes what a delivery changes in an entry without giving it a new number or a note. A snapshot has those
// fields as they were when it copied the entry.
func withoutDelivery(q *Queue, e store.Entry) store.Entry {
	if !q.kind.moves {
		e.Deliveries = 0
	}
	e.Flags &^= store.FlagRedelivered | uint8(flagInstant) // an archive has no place for the latter
	return e
}

// round takes one increment of at most limit entries, and reports whether the copy is complete afterwards.
func (f *follower) round(q *Queue, limit int) bool {
	var held seqset.Set
	for seq := range f.entries {
		held.Add(seq)
	}
	s := NewSnapshot(Selection{Held: held, Notes: f.notes, Entries: limit})
	for more := true; more; {
		_, more = q.FillSnapshot(s)
	}
	q.EndSnapshot(s, nil)
	maps.DeleteFunc(f.entries, func(seq uint64, _ store.Entry) bool { return !s.Kept.Has(seq) })
	f.notes = s.KeptNotes
	for e := range s.All() {
		f.entries[e.Seq] = withoutDelivery(q, e)
		for _, note := range s.NotesOn(&e) {
			if note != 0 {
				f.notes.Add(note)
			}
		}
	}
	for e := range s.Remembered() {
		f.entries[e.Seq] = withoutDelivery(q, e)
	}
	return int64(len(f.entries)) == s.Entries
}

// Through commits, retries, keys, purges and handovers, a copy that is made of increments equals the queue whenever it is complete.
func TestSnapshot_IncrementsAddUpToTheQueue(t *testing.T) {
	compared := 0
	for seed := range uint64(*tableSeeds) {
		w := newWorld(seed)
		var f *follower
		crashes := -1
		w.afterStep = func() {
			if crashes != w.crashes { // a node without a cluster may use numbers again after a crash
				f, crashes = &follower{entries: map[uint64]store.Entry{}}, w.crashes
			}
			if w.rnd.IntN(5) != 0 || !f.round(w.q, 1+w.rnd.IntN(6)) {
				return
			}
			whole := &follower{entries: map[uint64]store.Entry{}}
			whole.round(w.q, 0)
			for seq, want := range whole.entries {
				got := f.entries[seq]
				if max(got.Due, want.Due) <= w.now { // a wait that has ended changes nothing for a reader
					got.Due = want.Due
				}
				if want.Pos != 0 && (w.messages[want.Pos-1].TTL == 0 || w.s.MessageTTL == 0) { // such a message gets a grace when it is delivered
					got.Expiry = want.Expiry
				}
				if RoleOf(&want) != Plain && want.Expiry == want.Due { // a new leader has ended the wait of a message that was leaving
					got.Expiry, got.Due = want.Expiry, want.Due
				}
				got.Deliveries = max(got.Deliveries, want.Deliveries) // a return within a group is not always noted
				if got != want {
					fail("the copy has %+v, and the queue %+v", got, want)
				}
			}
			compared += len(whole.entries)
		}
		if err := w.run(); err != nil {
			t.Fatalf("seed %d, %+v: %v\nlast steps: %q", seed, w.s, err, w.steps[max(len(w.steps)-25, 0):])
		}
	}
	if compared == 0 {
		t.Error("no copy was ever complete")
	}
}
