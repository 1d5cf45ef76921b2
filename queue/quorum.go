package queue

import "amqpd/store"

// Quorum queues requeue differently from classic queues (amqp-behaviour §5.5). They count a message's
// deliveries and dead-letter it past the delivery limit, and the message does not return to its
// original position. It goes to the tail or, if the queue has a delivery limit or the consumer was
// lost, to the front, behind messages requeued there earlier. The front is a second level. Either way
// the message gets a new sequence number, so the store, which orders entries by number, records the
// new position and count.

// The levels of a quorum queue. The store records them, so their numbers are fixed, and are not the
// order of delivery: returned messages go first.
const (
	normalLevel   = 0
	returnedLevel = 1 // requeued at the front
	highLevel     = 2 // published with a priority above normalPriority to a queue with two priorities
)

const (
	// normalPriority is the highest message priority that counts as normal.
	normalPriority = 4
	// highTurns is the number of consecutive turns in which a high message goes first. In the turn after
	// them the older of the two heads does, so normal messages are never starved.
	highTurns = 2
)

// headLevel returns the level to deliver from. REQUIRES: an entry is ready.
func (q *Queue) headLevel() int {
	top := q.ring.top()
	if q.strict {
		return q.ring.levels.strictHead(top)
	}
	if top != highLevel || !q.kind.moves {
		return top
	}
	switch ls := q.ring.levels; {
	case ls.has(returnedLevel):
		return returnedLevel
	case ls.has(normalLevel) && !q.highFirst(q.turn, ls.head(highLevel), ls.head(normalLevel)):
		return normalLevel
	}
	return highLevel
}

// highFirst reports whether the high entry with the given sequence number precedes the normal one in a
// turn. A queue that no longer has priorities delivers its stored entries in the order of arrival.
func (q *Queue) highFirst(turn uint8, high, normal uint64) bool {
	return q.twoPriorities && turn < highTurns || high < normal
}

// endTurn records that a message has left the head of a level. Returned messages take no turn.
func (q *Queue) endTurn(level int) {
	if q.twoPriorities && level != returnedLevel {
		q.turn = nextTurn(q.turn)
	}
}

func nextTurn(turn uint8) uint8 { return (turn + 1) % (highTurns + 1) }

// numbered is a copy of an entry with its sequence number.
type numbered struct {
	entry
	seq uint64
}

// inOrder yields entries in the order of delivery, starting with the given turn. The list must
// be sorted by level, as in strictOrder.
func (q *Queue) inOrder(list []numbered, turn uint8, yield func(*numbered) bool) {
	for ; len(list) > 0 && (q.strict || list[0].level == returnedLevel); list = list[1:] {
		if !yield(&list[0]) {
			return
		}
	}
	n := 0
	for n < len(list) && list[n].level == highLevel {
		n++
	}
	for high, normal := list[:n], list[n:]; len(high)+len(normal) > 0; turn = nextTurn(turn) {
		from := &normal
		if len(normal) == 0 || len(high) > 0 && q.highFirst(turn, high[0].seq, normal[0].seq) {
			from = &high
		}
		if !yield(&(*from)[0]) {
			return
		}
		*from = (*from)[1:]
	}
}

// peekQuorum is Peek for a quorum queue with high entries. It copies all ready entries first.
func (q *Queue) peekQuorum(yield func(store.Entry) bool) {
	var list []numbered
	for _, level := range []int{returnedLevel, highLevel, normalLevel} {
		q.ring.eachReady(level, func(r store.Entry) bool {
			e := numbered{entry{level: r.Priority}, r.Seq}
			e.restore(&r)
			list = append(list, e)
			return true
		})
	}
	q.inOrder(list, q.turn, func(e *numbered) bool {
		var r store.Entry
		e.record(&r, e.seq)
		return yield(r)
	})
}

// Preferred counts the ready messages of a quorum queue that have a high priority, and those that were
// requeued at the front. Other queue types have neither.
func (q *Queue) Preferred() (high, front int) {
	if !q.kind.moves || q.deleted {
		return 0, 0
	}
	if q.twoPriorities {
		high = q.ring.levels.ready(highLevel)
	}
	for level := highLevel; q.strict && level < strictLevels; level++ {
		if strictRanks[level] > normalPriority {
			high += q.ring.levels.ready(level)
		}
	}
	return high, q.ring.levels.ready(returnedLevel)
}

// requeueMoved moves unacknowledged entries to the end of a level, in the order in which they
// were delivered. It returns their number, including those that exceeded the delivery limit.
func (q *Queue) requeueMoved(rs []store.Range, level uint8, spare bool, fx *Effects) int {
	var exhausted []numbered
	lift := func(from uint8) {
		q.ring.eachUnacked(rs, func(c *chunk, set uint64) {
			if set = q.ring.ofLevel(c, set, from); set != 0 {
				exhausted = q.detach(c, set, spare, exhausted, fx)
			}
		})
	}
	used := uint64(0) // a bitmap of levels
	n := q.ring.eachUnacked(rs, func(c *chunk, set uint64) {
		q.ring.touch(c)
		for ; set != 0; set &= set - 1 {
			used |= 1 << c.slots[lowest(set)&slotMask].level
		}
	})
	for _, from := range strictOrder {
		if used>>from&1 != 0 {
			lift(uint8(from))
		}
	}
	q.sortByDelivery(exhausted)
	for _, e := range exhausted {
		q.ring.eachUnacked([]store.Range{{From: e.seq, To: e.seq}}, func(c *chunk, set uint64) { q.discard(c, set, DeliveryLimit, fx) })
	}
	fx.Moved = fx.Moved || len(fx.moving) > 0
	q.sortByDelivery(fx.moving)
	for i := range fx.moving {
		e := &fx.moving[i]
		fx.Renumbered = append(fx.Renumbered, Renumbered{e.seq, q.ring.next})
		q.reinsert(&e.entry, level, fx)
		if q.ring.views != nil {
			q.ring.views.renumbered(&q.ring, e, q.ring.next-1, level)
		}
	}
	if q.ring.views != nil {
		for _, v := range q.ring.views.all {
			v.sweep(q)
		}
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

// detach moves entries from the ring to fx.moving. Those that exceed the delivery limit stay, and are appended to exhausted.
func (q *Queue) detach(c *chunk, set uint64, spare bool, exhausted []numbered, fx *Effects) []numbered {
	dead := uint64(0)
	q.ring.touch(c)
	for left := set; left != 0; left &= left - 1 {
		slot := lowest(left)
		e := &c.slots[slot&slotMask]
		if e.markRequeued() && q.overDeliveryLimit(e, spare) {
			dead |= 1 << slot
			exhausted = append(exhausted, numbered{*e, c.seq(slot)})
			continue
		}
		e.flags &^= flagInstant // it leaves its details behind
		if q.mayBeSeen(e, c.seq(slot)) {
			e.flags |= flagRedelivered // q.seen does not cover its new number
		}
		fx.moving = append(fx.moving, numbered{*e, c.seq(slot)})
		q.unackedBytes -= int64(e.size)
		if e.logged() {
			q.forget(e, c.seq(slot), fx)
		} else if q.logAll {
			fx.settle(c.seq(slot))
		}
	}
	q.ring.remove(c, set&^dead)
	return exhausted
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
