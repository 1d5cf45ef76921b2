package queue

import (
	"cmp"
	"iter"

	"amqpd/store"
)

// Snapshot is a queue's entries at one moment. It shares the packed chunks with the queue, so it costs
// about a byte per entry of a backlog. It holds no references to positions; the caller takes them.
type Snapshot struct {
	chunks  []chunk
	details map[uint64]*details // by chunk number
	seen    uint64              // see Queue.seen
	quorum  bool                // returnedLevel is not a priority
}

// Snapshot returns the messages and the remembered keys. Later operations do not change the result.
func (q *Queue) Snapshot() *Snapshot {
	s := &Snapshot{seen: q.seen, quorum: q.kind.moves}
	if q.ring.live == 0 {
		return s
	}
	s.chunks = make([]chunk, 0, len(q.ring.dir)-q.ring.first-q.ring.holes)
	for _, c := range q.ring.dir[q.ring.first:] {
		if q.ring.messages(&c)|q.ring.detailsAt(c.num).marks[markRemembered] == 0 {
			continue
		}
		if d := q.ring.detailsAt(c.num); d != &noDetails {
			if s.details == nil {
				s.details = map[uint64]*details{}
			}
			s.details[c.num] = &details{marks: d.marks, due: d.due.clone(), group: d.group.clone(), key: d.key.clone(), keyNote: d.keyNote.clone()}
		}
		if shared := c.slots; shared != nil {
			if c.slots, c.packed = nil, pack(shared, c.live); c.packed == nil {
				c.slots = new(*shared)
			}
		}
		s.chunks = append(s.chunks, c)
	}
	return s
}

// detailsOf returns the details of c, and the bitmap of its messages.
func (s *Snapshot) detailsOf(c *chunk) (d *details, messages uint64) {
	d = cmp.Or(s.details[c.num], &noDetails)
	return d, c.live &^ c.purged &^ d.marks[markNote]
}

// Positions yields the positions of all entries, a few at a time, in a slice that it reuses.
func (s *Snapshot) Positions() iter.Seq[[]store.Pos] {
	return func(yield func([]store.Pos) bool) {
		var spare slots
		var buffer [slotsPerChunk]store.Pos
		for i := range s.chunks {
			c := &s.chunks[i]
			entries, list := c.view(&spare), buffer[:0]
			for _, left := s.detailsOf(c); left != 0; left &= left - 1 {
				list = append(list, entries[lowest(left)&slotMask].pos)
			}
			if len(list) > 0 && !yield(list) {
				return
			}
		}
	}
}

// All yields the entries in the order in which to publish them to an empty queue, to get the same queue.
// An unacknowledged entry is flagged as redelivered.
func (s *Snapshot) All() iter.Seq[store.Entry] {
	return func(yield func(store.Entry) bool) {
		if !s.quorum || s.each(true, yield) {
			s.each(false, yield)
		}
	}
}

// Remembered yields the notes with the keys of messages that have left, oldest first.
func (s *Snapshot) Remembered() iter.Seq[store.Entry] {
	return func(yield func(store.Entry) bool) {
		var spare slots
		for i := range s.chunks {
			c := &s.chunks[i]
			d, _ := s.detailsOf(c)
			if d.marks[markRemembered] == 0 {
				continue
			}
			entries := c.view(&spare)
			for left := d.marks[markRemembered] &^ c.purged; left != 0; left &= left - 1 {
				var r store.Entry
				entries[lowest(left)&slotMask].record(&r, c.seq(lowest(left)))
				if d.describe(&r); !yield(r) {
					return
				}
			}
		}
	}
}

// each yields, in Seq order, either the entries that were requeued at the front of a quorum queue or all
// others. It returns false if yield does.
func (s *Snapshot) each(returned bool, yield func(store.Entry) bool) bool {
	var spare slots
	for i := range s.chunks {
		c := &s.chunks[i]
		entries := c.view(&spare)
		d, left := s.detailsOf(c)
		for ; left != 0; left &= left - 1 {
			slot := lowest(left)
			e := &entries[slot&slotMask]
			if returned != (s.quorum && e.level == returnedLevel) {
				continue
			}
			var r store.Entry
			if e.record(&r, c.seq(slot)); (c.ready|d.inactive())>>slot&1 == 0 || r.Seq < s.seen {
				r.Flags |= store.FlagRedelivered
			}
			if d.describe(&r); e.flags&flagPrepared != 0 && d.keyNote.get(r.Seq) != 0 {
				r.Flags |= uint8(flagCommitted)
			}
			if !yield(r) {
				return false
			}
		}
	}
	return true
}
