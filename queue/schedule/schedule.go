package schedule

import (
	"cmp"
	"iter"
	"slices"
)

const (
	// heapMax is the maximum number of unpacked entries, at 24 bytes each.
	heapMax = 16 << 10
	// heapKeep is the number of soonest entries that stay in the heap when the rest are packed.
	heapKeep = heapMax / 4
	// shortRun is the length at which a run is moved back into the heap.
	shortRun = (heapMax - heapKeep) / 16
)

// Entry is an item that is due at a given time.
type Entry struct {
	Due int64  // due time in any unit; must not be negative
	Seq uint64 // sequence number; breaks ties, lowest first
	Pos uint64 // position; opaque to this package
}

func (e Entry) before(f Entry) bool { return e.Due < f.Due || e.Due == f.Due && e.Seq < f.Seq }

// compare orders entries as before does. Sorting is most of the cost of Add, and cmp.Or would double it.
func compare(a, b Entry) int {
	if a.Due != b.Due {
		return int((a.Due-b.Due)>>63) | 1
	}
	return cmp.Compare(a.Seq, b.Seq)
}

// Schedule is a set of entries that are returned in due order. The zero value is an empty schedule. It
// is not safe for concurrent use.
type Schedule struct {
	heap []Entry // min-heap of unpacked entries
	runs []*run  // min-heap of runs, by their next entry
	n    int
}

// Len returns the number of entries.
func (s *Schedule) Len() int { return s.n }

// Octets returns the approximate memory use of the entries, in bytes.
func (s *Schedule) Octets() int {
	n := cap(s.heap) * entrySize
	for _, r := range s.runs {
		n += r.bytes()
	}
	return n
}

// Add adds an entry.
func (s *Schedule) Add(e Entry) {
	if len(s.heap) == heapMax {
		s.pack()
	}
	s.heap = append(s.heap, e)
	up(s.heap, len(s.heap)-1)
	s.n++
}

// pack moves all but the soonest entries of the heap into a new run.
func (s *Schedule) pack() {
	slices.SortFunc(s.heap, compare) // a sorted slice is also a valid heap
	s.runs = append(s.runs, newRun(s.heap[heapKeep:]))
	up(s.runs, len(s.runs)-1)
	s.heap = s.heap[:heapKeep]
}

// Next returns the due time of the soonest entry. ok is false if the schedule is empty.
func (s *Schedule) Next() (due int64, ok bool) {
	switch {
	case s.n == 0:
		return 0, false
	case s.runFirst():
		return s.runs[0].next.Due, true
	}
	return s.heap[0].Due, true
}

// runFirst reports whether the soonest entry is in a run. The schedule must not be empty.
func (s *Schedule) runFirst() bool {
	return len(s.heap) == 0 || len(s.runs) > 0 && s.runs[0].next.before(s.heap[0])
}

// Due removes up to limit entries that are due at now, soonest first, and appends them to to.
func (s *Schedule) Due(to []Entry, now int64, limit int) []Entry {
	for range limit {
		if due, ok := s.Next(); !ok || due > now {
			break
		}
		to = append(to, s.take())
	}
	return to
}

// take removes and returns the soonest entry. The schedule must not be empty.
func (s *Schedule) take() Entry {
	s.n--
	if s.runFirst() {
		return s.takeFromRun()
	}
	e := s.heap[0]
	last := len(s.heap) - 1
	s.heap[0] = s.heap[last]
	s.heap = s.heap[:last]
	down(s.heap)
	if s.n == 0 {
		s.heap = nil
	}
	return e
}

// takeFromRun removes and returns the next entry of the first run.
func (s *Schedule) takeFromRun() Entry {
	r := s.runs[0]
	e := r.next
	if r.left > shortRun {
		r.advance()
		down(s.runs)
		return e
	}
	last := len(s.runs) - 1
	s.runs[0] = s.runs[last]
	s.runs[last] = nil
	s.runs = s.runs[:last]
	down(s.runs)
	for r.advance() {
		s.n--
		s.Add(r.next)
	}
	return e
}

// Clone returns an independent schedule with the same entries. The packed ones are shared, not copied.
func (s *Schedule) Clone() *Schedule {
	c := &Schedule{heap: slices.Clone(s.heap), n: s.n}
	for _, r := range s.runs {
		c.runs = append(c.runs, &run{next: r.next, left: r.left, blocks: slices.Clone(r.blocks)})
	}
	return c
}

// Clear empties the schedule and returns an iterator over the removed entries, in no particular order.
// All entries are removed even if the iteration stops early.
func (s *Schedule) Clear() iter.Seq[Entry] {
	all := *s
	*s = Schedule{}
	return func(yield func(Entry) bool) {
		for _, e := range all.heap {
			if !yield(e) {
				return
			}
		}
		for i, r := range all.runs {
			all.runs[i] = nil
			for more := true; more; more = r.advance() {
				if !yield(r.next) {
					return
				}
			}
		}
	}
}
