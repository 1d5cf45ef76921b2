package store

import (
	"cmp"
	"slices"
)

// moves maps the carried or repaired messages of one segment to their current locations. It is
// immutable; an update replaces the whole value.
type moves struct {
	offsets []uint32 // ascending
	now     []Pos    // location of the carried record for each offset
}

// find returns the current location of the message at off. ok is false if the message was not carried.
func (m *moves) find(off uint32) (now Pos, ok bool) {
	if m == nil {
		return 0, false
	}
	i, ok := slices.BinarySearch(m.offsets, off)
	if !ok {
		return 0, false
	}
	return m.now[i], true
}

// newMoves builds the table for messages that were all carried from one segment. If a message was
// carried more than once, the last element for it wins.
func newMoves(list []movedMessage) *moves {
	slices.SortStableFunc(list, func(a, b movedMessage) int { return cmp.Compare(a.pos, b.pos) })
	m := &moves{}
	for i, moved := range list {
		if i+1 < len(list) && list[i+1].pos == moved.pos {
			continue
		}
		m.offsets = append(m.offsets, moved.pos.offset())
		m.now = append(m.now, moved.now)
	}
	return m
}

// restoreMoves rebuilds the move tables at startup. It skips messages whose new segment no longer
// exists.
func (s *Store) restoreMoves(list []movedMessage) {
	bySegment := map[uint32][]movedMessage{}
	for _, m := range list {
		if s.segments.get(m.now.segment()) != nil {
			bySegment[m.pos.segment()] = append(bySegment[m.pos.segment()], m)
		}
	}
	for id, list := range bySegment {
		g := s.segments.get(id)
		if g == nil {
			g = &segment{id: id, indexed: true}
			g.gone.Store(true)
			g.sealed.Store(true)
			s.segments.set(id, g)
		}
		g.moved.Store(newMoves(list))
	}
}

// settleMoves computes each segment's carriedIn at startup, once the references have been counted.
func (s *Store) settleMoves() {
	s.segments.each(func(_ uint32, g *segment) bool {
		moved := g.moved.Load()
		switch {
		case moved == nil:
		case g.idle() && g.gone.Load():
			s.segments.set(g.id, nil)
		case g.idle():
			g.moved.Store(nil)
		default:
			s.addCarriedIn(moved, 1)
		}
		return true
	})
}

// addCarriedIn adds n to the carriedIn count of the segment that hosts each message in moved. The
// caller holds compactor.mu.
func (s *Store) addCarriedIn(moved *moves, n int) {
	for _, now := range moved.now {
		if host := s.segments.get(now.segment()); host != nil {
			host.carriedIn.Add(int32(n))
		}
	}
}

// forgetMoves discards g's move table, releasing the host segments, and reports whether there was one.
// The caller holds mu.
func (k *compactor) forgetMoves(g *segment) bool {
	moved := g.moved.Swap(nil)
	if moved == nil {
		return false
	}
	k.s.addCarriedIn(moved, -1)
	return true
}

// movedMessages lists all carried messages in position order.
func (s *Store) movedMessages() []movedMessage {
	var list []movedMessage
	s.segments.each(func(id uint32, g *segment) bool {
		if moved := g.moved.Load(); moved != nil {
			for i, off := range moved.offsets {
				list = append(list, movedMessage{makePos(id, off), moved.now[i]})
			}
		}
		return true
	})
	return list
}
