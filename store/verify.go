package store

import (
	"errors"
	"fmt"
)

// Verify checks the invariants of the in-memory state and returns the violations. It is meant for
// tests and may be called at any time.
func (s *Store) Verify() error {
	s.compactor.mu.Lock()
	defer s.compactor.mu.Unlock()
	err := errors.Join(s.index.verify(), s.compactor.verify(), s.log.verify())
	carriedIn := map[uint32]int{}
	s.segments.each(func(_ uint32, g *segment) bool {
		err = errors.Join(err, g.verify())
		for _, now := range g.moved.Load().all() {
			carriedIn[now.segment()]++
		}
		return true
	})
	s.segments.each(func(id uint32, g *segment) bool {
		if n := int(g.carriedIn.Load()); n != carriedIn[id] {
			err = errors.Join(err, fmt.Errorf("segment %d counts %d carried-in messages but has %d", id, n, carriedIn[id]))
		}
		return true
	})
	return err
}

// verify checks that the runs are sorted and do not overlap.
func (k *compactor) verify() error {
	last := uint32(0)
	for _, r := range k.runs {
		if r.first <= last || r.last < r.first || r.number >= k.nextRun || r.entries == 0 {
			return fmt.Errorf("index run %d: segments %d to %d, %d entries, after segment %d",
				r.number, r.first, r.last, r.entries, last)
		}
		last = r.last
	}
	if k.replay <= last {
		return fmt.Errorf("runs reach segment %d, the replay starts at %d", last, k.replay)
	}
	return nil
}

// verify checks that the chunks of a segment are contiguous.
func (g *segment) verify() error {
	chunks := g.chunks.Load()
	if chunks == nil {
		return nil
	}
	end := (*chunks)[0].base
	for _, c := range *chunks {
		if c.base != end || c.owner != g || c.end.Load() < c.base || c.end.Load() > g.size {
			return fmt.Errorf("segment %d: chunk from %d to %d follows one that ends at %d", g.id, c.base, c.end.Load(), end)
		}
		end = c.end.Load()
	}
	return nil
}

// verify checks the append offset and the memory accounting.
func (l *appendLog) verify() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	bytes := 0
	for _, c := range l.resident.chunks {
		bytes += len(c.mem.b)
	}
	switch {
	case bytes != l.resident.bytes:
		return fmt.Errorf("log: %d bytes in memory, %d counted", bytes, l.resident.bytes)
	case l.endLocked() < l.takenEnd:
		return fmt.Errorf("log: ends at %d, taken to %d", l.endLocked(), l.takenEnd)
	case l.end() != l.endLocked():
		return fmt.Errorf("log: ends at %d, but shows %d", l.endLocked(), l.end())
	case l.freeEnd > l.seg.size:
		return fmt.Errorf("log: may grow to %d in a segment of %d", l.freeEnd, l.seg.size)
	}
	return nil
}
