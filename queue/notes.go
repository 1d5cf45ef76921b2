package queue

import "amqpd/store"

// A replica that rejoins compares only sequence numbers, so an entry never changes. What happens to a message
// later is a note: an entry without a message, which is numbered, logged, replicated and settled like any
// other, and never delivered or counted.
//
//	note     details                       settled
//	return   About, Deliveries, Due        with its message, or after the next return note
//	key      Key, its outcome, Expiry      when the key is forgotten, or after the next note on that key
//	letter   About, Group, the reason      with the last of its messages (letter_notes.go)
//	excess   the queue's length limits     when the queue is within its limits again (excess.go)
//
// The Expiry of a return note is no time, but the message's freeReturns: those that did not count as
// deliveries. Releases and generations that know only one count ignore it, so they never drop a message for those.
//
// A key note also has About if an older message with its key may be a dead letter on its way.
//
// A note is logged before whatever it replaces is settled, so a failure can leave both but never neither.
// Begin then lets the newest count.

// isNote reports whether r is a note.
func isNote(r *store.Entry) bool { return r.Note() && (r.About != 0 || r.Key != noKey) }

// logsNotes reports whether notes and messages with keys are logged.
func (q *Queue) logsNotes() bool { return q.durable || q.logAll }

// addNote appends a note with the fields of r, and returns its sequence number.
func (q *Queue) addNote(r store.Entry, fx *Effects) uint64 { return q.appendNote(r, q.logsNotes(), fx) }

// appendNote is addNote for a caller that decides whether the note is logged.
func (q *Queue) appendNote(r store.Entry, logged bool, fx *Effects) uint64 {
	r.Seq = q.ring.next
	e := q.pushNote(&r)
	if logged {
		fx.Persist = append(fx.Persist, r)
	} else {
		e.flags &^= flagLogged
	}
	return r.Seq
}

// pushNote appends the note r, which has the next sequence number.
func (q *Queue) pushNote(r *store.Entry) *entry {
	e := q.ring.push(0, false)
	e.restore(r)
	q.ring.setDetails(r)
	q.ring.mark(r.Seq, markNote)
	q.ring.jump(q.ring.next)
	return e
}

// dropNote removes note seq, if there is one. The caller must call trim.
func (q *Queue) dropNote(seq uint64, fx *Effects) {
	if seq != 0 && q.ring.marked(seq, markNote) {
		q.dropNotes(q.ring.chunkOf(seq), 1<<(seq&slotMask), fx)
	}
}

// dropNotes removes the notes in set from c. The caller must call trim.
func (q *Queue) dropNotes(c *chunk, set uint64, fx *Effects) {
	q.ring.touch(c)
	for left := set; left != 0; left &= left - 1 {
		if slot := lowest(left); c.slots[slot&slotMask].logged() || q.logAll {
			fx.settle(c.seq(slot))
		}
	}
	q.ring.remove(c, set)
}
