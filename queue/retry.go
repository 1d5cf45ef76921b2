package queue

import "amqpd/store"

// ShowsCount reports whether deliveries carry the number of earlier ones. Configure can change that.
func (q *Queue) ShowsCount() bool { return q.kind.moves || q.rules.retry.On }

// requeueDetailed is requeue for a queue with tables. A message that waits for a retry, or whose queue has groups,
// keeps its number, and a note records its count. The others are left to requeueMoved, if the queue type
// moves them: the result lists those.
func (q *Queue) requeueDetailed(rs []store.Range, how returned, fx *Effects) (n int, moving []store.Range) {
	for _, seq := range q.heldIn(rs) {
		e, d := q.ring.at(seq), q.ring.detailsOf(seq)
		wait := int64(0)
		if e.flags&flagUnsent == 0 && !how.spare {
			wait = q.rules.retry.Wait(int(e.deliveries)+1, how.failed)
		}
		if q.kind.moves && wait == 0 && !q.rules.grouped && d.group.get(seq) == 0 {
			moving = appendSeq(moving, seq)
			continue
		}
		n++
		q.endClaim(d.group.get(seq), seq)
		q.giveBack(seq, q.ring.at(seq), wait, how.spare, fx)
	}
	return n, moving
}

// detachDetails takes the key of a message that is about to move out of the index and into m. Its new entry
// says all that its notes did, so those go with the old one. The caller must call trim.
func (q *Queue) detachDetails(m *numbered) {
	t, d := q.tables, q.ring.detailsOf(m.seq)
	key, committed := d.key.get(m.seq), m.flags&(flagPrepared|flagCommitted) != 0
	t.left = append(t.left, departure{
		seq: m.seq, key: key, keyNote: d.keyNote.get(m.seq), returnNote: d.returnNote.get(m.seq), wasLetter: q.ring.marked(m.seq, markLetter),
	})
	m.flags &= flagRedelivered | flagLogged
	if key == noKey || !t.keys.remove(key, m.seq) {
		return
	}
	if m.key = key; committed {
		m.flags |= flagCommitted
	}
	if q.mayFollowLetter(key) {
		m.flags |= flagAfterLetter
	}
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
		older := q.ring.detailsOf(seq).returnNote.get(seq)
		q.ring.edit(seq).returnNote.set(seq, q.addNote(note, fx))
		q.dropNote(older, fx)
		fx.Moved = fx.Moved || older != 0
	}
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
