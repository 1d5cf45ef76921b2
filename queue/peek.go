package queue

import (
	"iter"

	"amqpd/store"
)

// Peek yields the ready entries, logged or not, in delivery order without removing them. Priority is
// the entry's level. The queue must not change during the iteration.
func (q *Queue) Peek() iter.Seq[store.Entry] {
	return func(yield func(store.Entry) bool) {
		if q.ring.ready == 0 {
			return
		}
		if q.strict {
			for _, level := range strictOrder {
				if q.ring.levels.has(level) && !q.ring.eachReady(level, yield) {
					break
				}
			}
			return
		}
		if q.kind.moves && q.ring.levels.has(highLevel) {
			q.peekQuorum(yield)
			return
		}
		for level := q.ring.top(); level >= 0; level = q.ring.under(level) {
			if !q.ring.eachReady(level, yield) {
				return
			}
		}
	}
}

// Entries yields all messages, in Seq order. The queue must not change during
// the iteration.
func (q *Queue) Entries() iter.Seq[store.Entry] {
	return func(yield func(store.Entry) bool) {
		q.ring.each(q.ring.messages, anyLevel, yield)
	}
}

const anyLevel = -1

// eachReady is each for the ready entries.
func (r *ring) eachReady(level int, yield func(store.Entry) bool) bool {
	return r.each(func(c *chunk) uint64 { return c.ready }, level, yield)
}

// each yields, in Seq order, the entries of a level that set selects from each chunk. It stops and
// returns false if yield returns false.
func (r *ring) each(set func(*chunk) uint64, level int, yield func(store.Entry) bool) bool {
	var spare slots
	for i := r.firstMessages(); i < len(r.dir); i++ {
		c := &r.dir[i]
		left := set(c)
		if left == 0 {
			continue
		}
		entries := c.view(&spare)
		for ; left != 0; left &= left - 1 {
			slot := lowest(left)
			e := &entries[slot&slotMask]
			if level != anyLevel && int(e.level) != level {
				continue
			}
			var found store.Entry
			r.record(e, &found, c.seq(slot))
			if !yield(found) {
				return false
			}
		}
	}
	return true
}

// Browsable returns the number of the messages that Browse yields. They include the dead letters that have not left yet.
func (q *Queue) Browsable() int { return q.ring.live - q.ring.count(markNote) - q.left().purged }

// Browse yields each message, and whether it counts as ready, in Seq order starting at from. The queue must not
// change during the iteration.
func (q *Queue) Browse(from uint64) iter.Seq2[store.Entry, bool] {
	return func(yield func(store.Entry, bool) bool) {
		r := &q.ring
		var spare slots
		for i := max(r.seek(from>>slotBits), r.firstMessages()); i < len(r.dir); i++ {
			c := &r.dir[i]
			left := r.messages(c) & within(c.num, from, ^uint64(0))
			if left == 0 {
				continue
			}
			entries := c.view(&spare)
			for ; left != 0; left &= left - 1 {
				if !r.yield(c, entries, lowest(left), yield) {
					return
				}
			}
		}
	}
}

// BrowseBack is like Browse in descending order. If from is 0, it starts at the newest entry.
func (q *Queue) BrowseBack(from uint64) iter.Seq2[store.Entry, bool] {
	return func(yield func(store.Entry, bool) bool) {
		r := &q.ring
		if from == 0 {
			from = r.next
		}
		first := r.firstMessages()
		var spare slots
		for i := min(r.seek(from>>slotBits), len(r.dir)-1); i >= first; i-- {
			c := &r.dir[i]
			if c.num > from>>slotBits {
				continue
			}
			left := r.messages(c) & within(c.num, 0, from)
			if left == 0 {
				continue
			}
			for entries := c.view(&spare); left != 0; {
				slot := highest(left)
				if !r.yield(c, entries, slot, yield) {
					return
				}
				left &^= 1 << slot
			}
		}
	}
}

// yield yields one message of c, and whether it counts as ready.
func (r *ring) yield(c *chunk, entries *slots, slot uint64, yield func(store.Entry, bool) bool) bool {
	var e store.Entry
	r.record(&entries[slot&slotMask], &e, c.seq(slot))
	return yield(e, c.ready>>slot&1 == 1 || r.marked(e.Seq, markBlocked))
}
