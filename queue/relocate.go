package queue

import "amqpd/store"

// Relocate points a transient message at a copy of its bytes, and reports whether it did. The entry then owns the
// reference to to, and the caller that to from. It does nothing if the message has left or is unacknowledged.
func (q *Queue) Relocate(seq uint64, from, to store.Pos) bool {
	r, num, slot := &q.ring, seq>>slotBits, seq&slotMask
	i := r.seek(num)
	if i == len(r.dir) || r.dir[i].num != num {
		return false
	}
	c := &r.dir[i]
	if (c.ready|r.detailsAt(num).inactive())>>slot&1 == 0 {
		return false
	}
	r.touch(c)
	e := &c.slots[slot]
	if e.pos != from || e.logged() {
		return false
	}
	e.pos = to
	return true
}
