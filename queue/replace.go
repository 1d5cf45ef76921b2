package queue

import "amqpd/store"

// Replaceable reports whether message seq is unacknowledged and may get another number. One with a key or a group
// may not, and neither may any in a queue that requeues in place.
func (q *Queue) Replaceable(seq uint64) bool {
	d := q.ring.detailsOf(seq)
	return q.kind.moves && (d.key.has|d.group.has)>>(seq&slotMask)&1 == 0 &&
		q.ring.eachUnacked([]store.Range{{From: seq, To: seq}}, func(*chunk, uint64) {}) == 1
}

// Replace points a Replaceable message at an edited copy with the same body, and takes over a reference to that.
// A logged entry never changes, so the message gets a new number, under which its consumer then holds it.
func (q *Queue) Replace(now int64, seq uint64, pos store.Pos, header []byte, fx *Effects) (renumbered uint64) {
	q.enter(now, fx)
	old, renumbered := *q.ring.at(seq), q.ring.next
	e := q.ring.push(old.level, false)
	*e = old
	e.pos, e.flags = pos, flagRedelivered
	q.unackedBytes += int64(e.size)
	if old.logged() || q.logAll {
		q.log(e, renumbered, 0, fx)
	}
	if vs := q.ring.views; vs != nil {
		vs.test(header, now)
		vs.added(q, renumbered, old.level)
	}
	q.ring.jump(q.ring.next)
	q.carryReturns(renumbered, q.ring.detailsOf(seq).freeReturns.get(seq), fx)
	q.discard(q.ring.chunkOf(seq), 1<<(seq&slotMask), settled, fx)
	q.counts.Dead[settled]-- // the message has not left
	fx.Moved, fx.Renumbered = true, append(fx.Renumbered, Renumbered{seq, renumbered})
	q.trim(fx)
	return renumbered
}
