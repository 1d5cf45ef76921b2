package lww

import (
	"iter"
	"math"

	"github.com/google/btree"
)

// linger is the number of sweeps for which a stable tombstone is kept. A node that has dropped one may
// get it back from a late peer, and pass it to the next node that has. That ends only because there are
// fewer nodes than sweeps in this time.
const linger = 12

// stability says which tombstones some members have echoed, in sequence numbers.
type stability struct {
	upTo  uint64         // the tombstones up to here are stable
	aging [linger]uint64 // upTo at the latest sweeps, oldest first
	swept uint64         // a sweep has looked at the old tombstones up to here
}

// advance counts a sweep, and returns the sequence number up to which tombstones may be dropped.
func (s *stability) advance(echoed uint64) (old uint64) {
	s.upTo, old = max(s.upTo, echoed), s.aging[0]
	copy(s.aging[:], s.aging[1:])
	s.aging[linger-1] = s.upTo
	return old
}

// snapshot returns the entries that the table has now, with their scopes. The caller iterates without the
// lock. REQUIRES mu.
func (t *Table) snapshot() iter.Seq2[string, *entry] {
	trees := make(map[string]*btree.BTreeG[*entry], len(t.scopes))
	for name, s := range t.scopes {
		trees[name] = s.tree.Clone()
	}
	return func(yield func(string, *entry) bool) {
		for scope, tree := range trees {
			more := true
			if tree.Ascend(func(e *entry) bool { more = yield(scope, e); return more }); !more {
				return
			}
		}
	}
}

// ifCurrent calls f under the lock, unless e has been replaced.
func (t *Table) ifCurrent(scope string, e *entry, f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.find(Key{scope, e.name}) == e {
		f()
	}
}

// Sweep frees expired values and old tombstones, and asks for the rounds that newer tombstones need. Call
// it from one goroutine, at intervals that are longer than a round usually takes. It returns the number of those values.
func (t *Table) Sweep(now int64) (expired uint64) {
	t.sweepUnseen()
	t.mu.Lock()
	old := t.age()
	if t.soonest > now && (old <= t.stable.swept || t.buried <= t.stable.swept) {
		t.mu.Unlock()
		return 0
	}
	t.stable.swept, t.soonest = old, math.MaxInt64
	all := t.snapshot()
	t.mu.Unlock()
	soonest := int64(math.MaxInt64)
	for scope, e := range all {
		if e.size > 0 && e.expired(now) {
			expired++
		}
		switch {
		case e.size == 0 && e.seq <= old, t.o.Alone && e.expired(now):
			t.ifCurrent(scope, e, func() { t.dropOld(scope, e) })
		case e.expired(now): // the version stays, so all nodes arrive at the same tombstone by themselves
			t.ifCurrent(scope, e, func() { t.store(&Item{Key: Key{scope, e.name}, Version: e.version()}, nil) })
		case e.expires != 0:
			soonest = min(soonest, e.expires)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.soonest = min(t.soonest, soonest)
	return expired
}

// age advances stable, and returns the sequence number up to which tombstones may be dropped. REQUIRES mu.
func (t *Table) age() (old uint64) {
	echoed := t.seq
	if !t.o.Alone && t.members == 0 {
		echoed = 0
	}
	for _, p := range t.peers {
		if echoed = min(echoed, p.echoed); p.echoed < t.buried {
			p.askRound()
		}
	}
	return t.stable.advance(echoed)
}

// dropOld drops a tombstone or an expired value. REQUIRES mu.
func (t *Table) dropOld(scope string, e *entry) {
	t.floor = max(t.floor, e.stamp)
	t.drop(scope, e)
}

// DropScope removes a scope's entries from this node, without tombstones. The caller keeps them from
// coming back; see Handle.
func (t *Table) DropScope(name string) {
	t.mu.Lock()
	s := t.scopes[name]
	if s == nil {
		t.mu.Unlock()
		return
	}
	tree := s.tree.Clone()
	t.mu.Unlock()
	tree.Ascend(func(e *entry) bool {
		t.ifCurrent(name, e, func() { t.drop(name, e) })
		return true
	})
}
