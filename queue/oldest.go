package queue

// Renumbered says that a requeued message has a new sequence number.
type Renumbered struct{ Old, New uint64 }

// Empty reports whether the queue has no message in any state.
func (q *Queue) Empty() bool { return q.ring.live == q.ring.count(markNote) }

// HasBetween reports whether any entry has a number from first to last.
func (q *Queue) HasBetween(first, last uint64) bool {
	r := &q.ring
	for i := r.seek(first >> slotBits); i < len(r.dir) && r.dir[i].num <= last>>slotBits; i++ {
		if c := &r.dir[i]; c.live&within(c.num, first, last) != 0 {
			return true
		}
	}
	return false
}

// FirstActive returns the lowest number from first to last of a message that waits for neither a time nor a decision.
// due is when its delay ended, or 0. FirstActive unpacks nothing.
func (q *Queue) FirstActive(first, last uint64) (seq uint64, due int64, ok bool) {
	r := &q.ring
	for i := max(r.seek(first>>slotBits), r.firstMessages()); i < len(r.dir) && r.dir[i].num <= last>>slotBits; i++ {
		c := &r.dir[i]
		d := r.detailsAt(c.num)
		if set := r.messages(c) &^ d.marks[markWaiting] & within(c.num, first, last); set != 0 {
			seq = c.seq(lowest(set))
			return seq, d.due.get(seq), true
		}
	}
	return 0, 0, false
}
