package queue

import (
	"math/bits"

	"amqpd/store"
)

// The broker has a bin for the messages that leave without a consumer's acknowledgement. For that bin, the queue describes such messages
// as entries that need no note: each has the state that the notes on it have given it. The entries own no reference. The queue
// releases its own reference as for any other message, so the broker must take one first.

// appendEntries appends the messages in a bitmap of chunk c to a list. Those in held are flagged as redelivered, and so are
// those whose number is below seen.
func (r *ring) appendEntries(list []store.Entry, c *chunk, set, held, seen uint64) []store.Entry {
	var spare slots
	entries, d := c.view(&spare), r.detailsAt(c.num)
	for ; set != 0; set &= set - 1 {
		slot := lowest(set)
		d.recordWhole(grow(&list), &entries[slot&slotMask], c.seq(slot), held>>slot&1 != 0 || c.seq(slot) < seen)
	}
	return list
}

// recordWhole fills in r from message seq, which is e, and from the notes on that message.
func (d *details) recordWhole(r *store.Entry, e *entry, seq uint64, mayBeDelivered bool) {
	e.record(r, seq)
	if mayBeDelivered {
		r.Flags |= store.FlagRedelivered
	}
	if d == &noDetails {
		return
	}
	d.describe(r)
	if e.flags&flagPrepared != 0 && d.keyNote.get(seq) != 0 {
		r.Flags |= uint8(flagCommitted)
	}
}

// AppendMessage appends message seq to a list, for a caller that is about to discard it. It appends nothing if there is no such message.
func (q *Queue) AppendMessage(list []store.Entry, seq uint64) []store.Entry {
	if q.ring.at(seq) == nil || q.ring.marked(seq, markNote) {
		return list
	}
	return q.ring.appendEntries(list, q.ring.chunkOf(seq), 1<<(seq&slotMask), 0, q.seen)
}

// PurgeListed is Purge, but its steps also list the messages in Effects.Purged.
func (q *Queue) PurgeListed(now int64, fx *Effects) int {
	q.postpone().listsPurged = true
	n := q.Purge(now, fx)
	q.arrears.listsPurged = q.Purging()
	return n
}

// Purgeable returns the number of the messages that Purge would remove, and the size of their bodies.
func (q *Queue) Purgeable() (messages, bytes int64) { return q.length() }

// Total returns the number of all messages that Detach would release, and the size of their bodies.
func (q *Queue) Total() (messages, bytes int64) {
	s := q.Stats()
	return int64(q.ring.live - q.ring.count(markNote)), s.ReadyBytes + s.WaitingBytes + s.UnackedBytes
}

// listLeft lists those unacknowledged messages of a chunk in Effects.Left that are in the log. An undecided message that leaves
// counts as rolled back, so it is not listed.
func (q *Queue) listLeft(c *chunk, set uint64, why Reason, fx *Effects) {
	if !q.rules.listsLeft {
		return
	}
	for rest := set; rest != 0; rest &= rest - 1 {
		slot := lowest(rest)
		// A message that has expired on arrival is in the log without having been logged for this queue, so its position decides.
		if e := &c.slots[slot&slotMask]; e.pos.Transient() || q.undecided(c.seq(slot), e) {
			set &^= 1 << slot
		} else {
			fx.LeftFor, fx.LeftBy = append(fx.LeftFor, why), append(fx.LeftBy, fx.settler)
		}
	}
	held := set
	if why == Expired || why == MaxLen {
		held = 0
	}
	fx.Left = q.ring.appendEntries(fx.Left, c, set, held, q.seen)
}

// listSettled is listLeft for the unacknowledged entries in some ranges.
func (q *Queue) listSettled(rs []store.Range, why Reason, fx *Effects) {
	q.ring.eachUnacked(rs, func(c *chunk, set uint64) {
		q.ring.touch(c)
		q.listLeft(c, set, why, fx)
	})
}

// listAcked lists the delivery of a slot that needs no acknowledgement, for a queue whose bin keeps all messages.
func (q *Queue) listAcked(c *chunk, slot uint64, by *Consumer, fx *Effects) {
	fx.settler = by
	q.listLeft(c, 1<<slot, Acked, fx)
	fx.settler = nil
}

// listHandedOver is listAcked for a message that never became an entry.
func listHandedOver(m *Message, by *Consumer, fx *Effects) {
	if !m.Pos.Transient() {
		fx.Left = append(fx.Left, store.Entry{Pos: m.Pos, Size: m.Size, Deliveries: m.Deliveries, Flags: store.FlagRedelivered})
		fx.LeftFor, fx.LeftBy = append(fx.LeftFor, Acked), append(fx.LeftBy, by)
	}
}

// List appends the messages that the next call of Release will release to a list.
func (m *Remains) List(list []store.Entry) []store.Entry {
	for i, n := m.ring.first, 0; n < stepEntries && i < len(m.ring.dir); i++ {
		c := &m.ring.dir[i]
		if c.hole() {
			continue
		}
		d := m.ring.detailsAt(c.num)
		list = m.ring.appendEntries(list, c, c.live&^d.marks[markNote], c.live&^(c.ready|c.purged|d.inactive()), m.seen)
		n += bits.OnesCount64(c.live)
	}
	return list
}
