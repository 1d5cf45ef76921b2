package queue

// SimHeld reports whether a consumer holds a message that the queue has.
func (q *Queue) SimHeld(seq uint64) bool {
	return !q.hasLeft(seq) && !q.ring.isReady(seq) && q.ring.detailsOf(seq).inactive()>>(seq&slotMask)&1 == 0
}

// SimGrouped reports whether the hashes of the entries stand for ordered groups, and not for the keys of a fair queue.
func (q *Queue) SimGrouped() bool { return q.rules.grouped }

// SimTighten makes a backlog of a hundred messages worth packing.
func SimTighten() { near.tail, near.head, near.warm = 1, 0, 1 }
