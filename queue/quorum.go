package queue

import "amqpd/store"

// Quorum queues requeue differently from classic queues (amqp-behaviour §5.5). They count a message's
// deliveries and dead-letter it past the delivery limit, and the message does not return to its
// original position. It goes to the tail or, if the queue has a delivery limit or the consumer was
// lost, to the front, behind messages requeued there earlier. The front is a second level. Either way
// the message gets a new sequence number, so the store, which orders entries by number, records the
// new position and count.

// returnedLevel is the level of messages that are requeued at the front.
const returnedLevel = 1

// requeueMoved moves unacknowledged entries to the end of a level, keeping their order. It returns
// their number, including those that exceeded the delivery limit.
func (q *Queue) requeueMoved(rs []store.Range, level uint8, spare bool, fx *Effects) int {
	lift := func(from uint8) int {
		return q.ring.eachUnacked(rs, func(c *chunk, set uint64) {
			if set = q.ring.ofLevel(c, set, from); set != 0 {
				q.detach(c, set, spare, fx)
			}
		})
	}
	n := lift(returnedLevel) // the result counts both levels
	lift(0)
	fx.Moved = fx.Moved || len(fx.moving) > 0
	for i := range fx.moving {
		q.reinsert(&fx.moving[i], level, fx)
	}
	fx.moving = emptied(fx.moving)
	return n
}

// ofLevel returns the slots in set whose entries have the given level.
func (r *ring) ofLevel(c *chunk, set uint64, level uint8) (of uint64) {
	r.touch(c)
	for ; set != 0; set &= set - 1 {
		if slot := lowest(set); c.slots[slot&slotMask].level == level {
			of |= 1 << slot
		}
	}
	return of
}

// detach moves entries from the ring to fx.moving, and discards those that exceed the delivery limit.
func (q *Queue) detach(c *chunk, set uint64, spare bool, fx *Effects) {
	dead := uint64(0)
	q.ring.touch(c)
	for left := set; left != 0; left &= left - 1 {
		slot := lowest(left)
		e := &c.slots[slot&slotMask]
		failed, limit := e.markRequeued(), q.rules.deliveryLimit
		if failed && limit >= 0 && int64(e.deliveries) > limit {
			if !spare {
				dead |= 1 << slot
				continue
			}
			e.deliveries = uint16(limit)
		}
		fx.moving = append(fx.moving, *e)
		q.unackedBytes -= int64(e.size)
		if e.logged() {
			q.forget(e, c.seq(slot), fx)
		} else if q.logAll {
			fx.settle(c.seq(slot))
		}
	}
	if dead != 0 {
		q.discard(c, dead, DeliveryLimit, fx)
	}
	q.ring.remove(c, set&^dead)
}

// reinsert appends a detached entry under a new sequence number.
func (q *Queue) reinsert(e *entry, level uint8, fx *Effects) {
	seq := q.ring.next
	at := q.ring.push(level, true)
	*at = *e
	at.level = level
	q.readyBytes += int64(e.size)
	if e.logged() || q.logAll {
		q.log(at, seq, 0, fx)
	}
}
