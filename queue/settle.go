package queue

import (
	"cmp"
	"slices"

	"amqpd/store"
)

// Settlement is what a client says about deliveries.
type Settlement uint8

// The settlements (amqp-behaviour §5.5).
const (
	Ack     Settlement = iota // done with it
	Requeue                   // basic.reject, nack and recover with requeue: deliver it again
	Discard                   // without requeue: dead-letter it, reason rejected, or drop it
)

// Held is deliveries that one consumer has, nil for those of Get.
type Held struct {
	Consumer *Consumer
	Ranges   []store.Range
}

// Settle settles deliveries of one consumer, nil for those of Get. See SettleAll.
func (q *Queue) Settle(now int64, c *Consumer, rs []store.Range, how Settlement, fx *Effects) {
	q.SettleAll(now, []Held{{Consumer: c, Ranges: rs}}, how, fx)
}

// SettleAll settles deliveries that a client speaks of together, gives the consumers the
// credit back and then goes on delivering. Consumers may have been cancelled. Messages
// come back, or die, in the order of the queue if there are several consumers, else in
// that of the ranges. These name deliveries of their consumer only; numbers that are not
// outstanding are passed over, so nothing happens to a deleted queue.
func (q *Queue) SettleAll(now int64, held []Held, how Settlement, fx *Effects) {
	if how == Ack || len(held) == 1 {
		for i := range held {
			q.credit(held[i].Consumer, q.settleAs(held[i].Ranges, how, fx))
		}
	} else {
		var all []store.Range
		for _, h := range held {
			q.credit(h.Consumer, q.ring.eachUnacked(h.Ranges, func(*chunk, uint64) {}))
			all = append(all, h.Ranges...)
		}
		slices.SortFunc(all, func(a, b store.Range) int { return cmp.Compare(a.From, b.From) })
		q.settleAs(all, how, fx)
	}
	q.trim()
	if how == Requeue {
		q.serveAgain(now, fx)
		return
	}
	q.dispatch(now, fx)
}

// serveAgain goes on delivering after messages came back. Limits count what nobody has
// room for.
func (q *Queue) serveAgain(now int64, fx *Effects) {
	q.limitsDue = true
	q.expireHeads(now, fx)
	q.dispatch(now, fx)
	if !q.limitsLater {
		q.EnforceLimits(now, fx)
	}
}

// settleAs settles outstanding entries and returns how many there were. The caller
// trims.
func (q *Queue) settleAs(rs []store.Range, how Settlement, fx *Effects) (n int) {
	switch how {
	case Requeue:
		level := uint8(0)
		if q.rules.deliveryLimit >= 0 {
			level = returnedLevel
		}
		return q.requeue(rs, level, false, fx)
	case Discard:
		return q.settle(rs, Rejected, fx)
	}
	n = q.settle(rs, settled, fx)
	q.counts.Acked += uint64(n)
	return n
}

// Lose drops deliveries to c, nil for those of Get, that could not be made because
// their bytes are gone for good. They count neither as acknowledged nor as dead,
// and are not dead-lettered: there is nothing to publish.
func (q *Queue) Lose(now int64, c *Consumer, rs []store.Range, fx *Effects) {
	n := q.settle(rs, settled, fx)
	q.counts.Lost += uint64(n)
	q.credit(c, n)
	q.trim()
	q.dispatch(now, fx)
}

// SetAside takes n deliveries to c, which may be nil, off its books because they
// could not be made though a later attempt may succeed. They stay unacknowledged,
// with nobody to settle them, until the queue is deleted or recovered.
func (q *Queue) SetAside(now int64, c *Consumer, n int, fx *Effects) {
	q.credit(c, n)
	q.dispatch(now, fx)
}

// settle removes outstanding entries and returns how many there were. The
// caller trims.
func (q *Queue) settle(rs []store.Range, why Reason, fx *Effects) int {
	return q.ring.eachUnacked(rs, func(c *chunk, set uint64) { q.discard(c, set, why, fx) })
}

// requeue makes outstanding entries ready again and returns how many there were. On
// kinds that move such entries level says where to, and the delivery limit kills, but
// for those that it is to spare. The caller trims.
func (q *Queue) requeue(rs []store.Range, level uint8, spare bool, fx *Effects) (n int) {
	if q.kind.moves {
		n = q.requeueMoved(rs, level, spare, fx)
	} else {
		n = q.requeueInPlace(rs, true)
	}
	q.counts.Requeued += uint64(n)
	return n
}

// requeueInPlace makes outstanding entries ready where they are, and notes that
// they were delivered, if they were.
func (q *Queue) requeueInPlace(rs []store.Range, delivered bool) int {
	return q.ring.eachUnacked(rs, func(c *chunk, set uint64) {
		q.ring.touch(c)
		for left := set; left != 0; left &= left - 1 {
			e := &c.slots[lowest(left)&slotMask]
			if delivered {
				e.comesBack()
			}
			q.unackedBytes -= int64(e.size)
			q.readyBytes += int64(e.size)
		}
		q.ring.back(c, set)
	})
}

// credit notes that c, which may be nil, has n deliveries less.
func (q *Queue) credit(c *Consumer, n int) {
	if c == nil {
		return
	}
	if c.unacked -= n; c.unacked < 0 {
		panic("BUG: queue: a consumer settled what it did not get")
	}
	if c.place == full && c.unacked < c.limit {
		q.line.rejoin(c)
	}
}
