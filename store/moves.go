package store

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"sort"

	"amqpd/internal/plumbing/varint"
)

// moves maps the carried or repaired messages of one segment to their current locations. It is
// immutable; an update replaces the whole value. A nil *moves is empty.
//
// Millions of messages may be carried, so the table is packed to four to six bytes each. In offset order,
// a message is the distance from the offset before and from the location before, as varints. Both start
// from zero in each group.
type moves struct {
	packed []byte
	groups []moveGroup
	hosts  []hostCount
}

// hostCount is the number of a table's messages that a segment has now.
type hostCount struct{ segment, messages uint32 }

// moveGroup is the offset of a group's first message, and the group's place in packed.
type moveGroup struct{ first, at uint32 }

// movesPerGroup is the most messages that a lookup decodes.
const movesPerGroup = 16

// newMoves builds the table for messages that were all carried from one segment. If a message was
// carried more than once, the newest location wins.
func newMoves(list []movedMessage) *moves {
	sortMoves(list)
	m := &moves{}
	var last movedMessage
	n := 0
	for i, moved := range list {
		if i+1 < len(list) && list[i+1].pos == moved.pos {
			continue
		}
		if n%movesPerGroup == 0 {
			m.groups, last = append(m.groups, moveGroup{moved.pos.offset(), uint32(len(m.packed))}), movedMessage{}
		}
		m.packed = binary.AppendUvarint(m.packed, uint64(moved.pos.offset()-last.pos.offset()))
		m.packed = binary.AppendVarint(m.packed, int64(moved.now-last.now))
		host := m.hostIndex(moved.now.segment())
		if host < 0 {
			host = len(m.hosts)
			m.hosts = append(m.hosts, hostCount{segment: moved.now.segment()})
		}
		m.hosts[host].messages++
		last = moved
		n++
	}
	return m
}

func sortMoves(list []movedMessage) {
	slices.SortFunc(list, func(a, b movedMessage) int { return cmp.Or(cmp.Compare(a.pos, b.pos), cmp.Compare(a.now, b.now)) })
}

// bySegment sorts list, and splits it by the segments of the positions.
func bySegment(list []movedMessage) map[uint32][]movedMessage {
	sortMoves(list)
	parts := map[uint32][]movedMessage{}
	for len(list) > 0 {
		id := list[0].pos.segment()
		n := sort.Search(len(list), func(i int) bool { return list[i].pos.segment() > id })
		parts[id], list = list[:n:n], list[n:]
	}
	return parts
}

// eachOf calls f with the messages of a group, until it returns false. It reports whether f never did.
func (m *moves) eachOf(g moveGroup, f func(off uint32, now Pos) bool) bool {
	d, off, now := varint.NewReader(m.packed[g.at:]), uint32(0), Pos(0)
	for i := 0; i < movesPerGroup && d.Len() > 0; i++ {
		off += uint32(d.Uvarint())
		now += Pos(d.Varint())
		if !f(off, now) {
			return false
		}
	}
	return true
}

// all yields the offset and the current location of each message, in offset order.
func (m *moves) all() iter.Seq2[uint32, Pos] {
	return func(yield func(uint32, Pos) bool) {
		if m == nil {
			return
		}
		for _, g := range m.groups {
			if !m.eachOf(g, yield) {
				return
			}
		}
	}
}

// find returns the current location of the message at off. ok is false if the message was not carried.
func (m *moves) find(off uint32) (now Pos, ok bool) {
	if m == nil {
		return 0, false
	}
	if i := sort.Search(len(m.groups), func(i int) bool { return m.groups[i].first > off }); i > 0 {
		m.eachOf(m.groups[i-1], func(at uint32, location Pos) bool {
			if at == off {
				now, ok = location, true
			}
			return at < off
		})
	}
	return now, ok
}

// hostIndex returns the place of a segment in hosts, or -1.
func (m *moves) hostIndex(segment uint32) int {
	return slices.IndexFunc(m.hostCounts(), func(h hostCount) bool { return h.segment == segment })
}

// hostedBy reports whether a segment has any of the messages.
func (m *moves) hostedBy(segment uint32) bool { return m.hostIndex(segment) >= 0 }

func (m *moves) hostCounts() []hostCount {
	if m == nil {
		return nil
	}
	return m.hosts
}

// restoreMoves rebuilds the move tables at startup. It skips messages whose new segment no longer
// exists. It overwrites list.
func (s *Store) restoreMoves(list []movedMessage) {
	list = slices.DeleteFunc(list, func(m movedMessage) bool { return s.segments.get(m.now.segment()) == nil })
	for id, list := range bySegment(list) {
		g := s.segments.get(id)
		if g == nil {
			g = &segment{id: id, indexed: true}
			g.gone.Store(true)
			g.sealed.Store(true)
			s.segments.set(id, g)
		}
		s.setMoves(g, newMoves(list))
	}
}

// settleMoves drops the move tables that nothing refers to, at startup, once the references have been counted.
func (s *Store) settleMoves() {
	s.segments.each(func(id uint32, g *segment) bool {
		if g.idle() {
			s.setMoves(g, nil)
			if g.gone.Load() {
				s.segments.set(id, nil)
			}
		}
		return true
	})
}

// setMoves replaces g's move table, and updates carriedIn of the hosts. The caller holds compactor.mu.
func (s *Store) setMoves(g *segment, fresh *moves) {
	count := func(m *moves, sign int32) {
		for _, h := range m.hostCounts() {
			if host := s.segments.get(h.segment); host != nil {
				host.carriedIn.Add(sign * int32(h.messages))
			}
		}
	}
	count(fresh, 1)
	count(g.moved.Swap(fresh), -1)
}

// eachMoved yields all carried messages in position order.
func (s *Store) eachMoved(yield func(movedMessage) bool) {
	s.segments.each(func(id uint32, g *segment) bool {
		for off, now := range g.moved.Load().all() {
			if !yield(movedMessage{makePos(id, off), now}) {
				return false
			}
		}
		return true
	})
}
