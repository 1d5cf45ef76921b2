package queue

import "amqpd/store"

// ShowsCount reports whether deliveries carry the number of earlier ones. Configure can change that.
func (q *Queue) ShowsCount() bool { return q.kind.moves || q.rules.retry.On }

// requeueDetailed is requeue for a queue with tables. A message that waits for a retry, or has a key or a group,
// keeps its number, and a note records its count. The others are left to requeueMoved, if the queue type
// moves them: the result lists those.
func (q *Queue) requeueDetailed(rs []store.Range, how returned, fx *Effects) (n int, moving []store.Range) {
	for _, seq := range q.heldIn(rs) {
		e, d := q.ring.at(seq), q.ring.detailsOf(seq)
		wait := int64(0)
		if e.flags&flagUnsent == 0 && !how.spare {
			wait = q.rules.retry.Wait(int(e.deliveries)+1, how.failed)
		}
		if stays := d.key.has | d.group.has | d.returnNote.has; q.kind.moves && wait == 0 && !q.rules.grouped && stays>>(seq&slotMask)&1 == 0 {
			moving = appendSeq(moving, seq)
			continue
		}
		n++
		q.endClaim(d.group.get(seq), seq)
		q.giveBack(seq, q.ring.at(seq), wait, how.spare, fx)
	}
	return n, moving
}

// giveBack returns the unacknowledged message seq, which is e, to its place after wait ms.
func (q *Queue) giveBack(seq uint64, e *entry, wait int64, spare bool, fx *Effects) {
	counted := e.markRequeued()
	if counted && q.overDeliveryLimit(e, spare) {
		q.discard(q.ring.chunkOf(seq), 1<<(seq&slotMask), DeliveryLimit, fx)
		return
	}
	note := store.Entry{About: seq, Deliveries: e.deliveries}
	logged := e.logged() || q.logAll
	if wait > 0 {
		note.Due = q.tables.now + wait
		q.ring.edit(seq).due.set(seq, note.Due)
		q.wait(seq, e)
	} else {
		q.place(seq)
	}
	if counted && logged && q.ShowsCount() {
		q.noteReturn(note, fx)
	}
}

// noteReturn adds a return note, in place of its message's last one.
func (q *Queue) noteReturn(note store.Entry, fx *Effects) {
	seq := note.About
	older := q.ring.detailsOf(seq).returnNote.get(seq)
	q.ring.edit(seq).returnNote.set(seq, q.addNote(note, fx))
	q.dropNote(older, fx)
	fx.Moved = fx.Moved || older != 0
}

// overDeliveryLimit reports whether e has just been returned once too often. With spare it gets another chance
// instead.
func (q *Queue) overDeliveryLimit(e *entry, spare bool) bool {
	limit := q.rules.deliveryLimit
	if limit < 0 || int64(e.deliveries) <= limit {
		return false
	}
	if spare {
		e.deliveries = uint16(limit)
	}
	return !spare
}
