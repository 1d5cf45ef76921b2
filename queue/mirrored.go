package queue

import (
	"iter"

	"amqpd/store"
)

// A queue with copies on several nodes is the same queue on each of them: one leads and
// serves consumers, the others follow. A follower has no consumer and no clock. Restore
// brings it entries and Drop takes them, for as long as it follows; then Lead makes a
// leader of it as it is.
//
// Of the entries that followers may have, the leader delivers only those that they know
// may be delivered, which lie below its ceiling. So after a change of the leader no message
// comes a second time without its mark.

// NoCeiling is the ceiling of a queue at first: everything is delivered.
const NoCeiling = ^uint64(0)

// Lead says that new entries get numbers from next on, which must not be below those that
// there are, and that entries before seen may have been delivered: they come marked as
// redelivered. With seen at its highest value all do.
func (q *Queue) Lead(next, seen uint64) {
	if next < q.ring.next {
		panic("BUG: queue: a leader's numbers begin before those of its entries")
	}
	q.ring.jump(next)
	q.seen = seen
}

// SetSeen changes what Lead said of deliveries.
func (q *Queue) SetSeen(seen uint64) { q.seen = seen }

// LogAll says whether every message is logged from now on, also a transient one, and one
// in a queue that is not durable. Effects.Settled then names entries that were not logged,
// too. It includes KeepLetters.
func (q *Queue) LogAll(all bool) {
	q.logAll = all
	q.keepsLetters = q.keepsLetters || all
}

// KeepLetters has dead letters stay entries of the queue, with nobody, until EndLetters. Those
// who follow must have them as long as nobody else does, and so must who begins to follow while
// they wait. So it is to be called before anything can die.
func (q *Queue) KeepLetters() { q.keepsLetters = true }

// Unlogged is the number of messages that are not in the log.
func (q *Queue) Unlogged() int { return q.ring.live - q.loggedCount }

// SetCeiling allows deliveries of entries before ceiling, and no others: Get finds none
// then. A message that finds a consumer ready when it is published passes, and the
// followers must not get its entry before they know of Delivered.
// If the queue is Held after an operation, the caller is to raise the ceiling soon: if
// something else becomes the head meanwhile, it is delivered then.
func (q *Queue) SetCeiling(now int64, ceiling uint64, fx *Effects) {
	if q.ceiling = ceiling; ceiling != NoCeiling {
		q.horizon = max(q.horizon, ceiling) // the log knows: Effects.Delivered need not say it
	}
	q.dispatch(now, fx)
	if !q.limitsLater {
		q.EnforceLimits(now, fx)
	}
}

// Ceiling is what SetCeiling said last; at first it is the highest number.
func (q *Queue) Ceiling() uint64 { return q.ceiling }

// Held says that the head is not delivered because of the ceiling.
func (q *Queue) Held() bool { return q.ring.ready > 0 && q.held(q.ring.top()) }

// held says that for the head of a level. It is asked before each delivery.
func (q *Queue) held(level int) bool { return q.ceiling != NoCeiling && q.headOf(level) >= q.ceiling }

func (q *Queue) headOf(level int) uint64 {
	c, slot := q.ring.head(level)
	return c.seq(slot)
}

// Head is the number of the head, or of the next entry if none is ready.
func (q *Queue) Head() uint64 {
	if q.ring.ready == 0 {
		return q.ring.next
	}
	return q.headOf(q.ring.top())
}

// Delivered says that entries before it may have been delivered, or have departed, and no others.
func (q *Queue) Delivered() uint64 { return max(q.horizon, q.handed, q.departed) }

// Depart says that an entry is about to go to other queues. For its followers that is as a delivery: who
// leads next may have it come to them again. Dead letters that stay entries of the queue do so by themselves.
func (q *Queue) Depart(seq uint64) { q.departed = max(q.departed, seq+1) }

// Departed is behind the last entry that has departed, 0 if none has.
func (q *Queue) Departed() uint64 { return q.departed }

// Follow ends the lead: consumers lose the queue, as with Delete, and what they had is
// ready at its place, as are dead letters that waited. Nobody is told that it comes again,
// since this queue does not deliver it.
func (q *Queue) Follow(fx *Effects) {
	for _, c := range q.consumers {
		q.unsubscribe(c)
		c.unacked = 0
	}
	fx.Cancelled = append(fx.Cancelled, q.consumers...)
	q.consumers, q.exclusive, q.active, q.limitsDue = nil, nil, nil, false
	q.unackedBytes += q.letterBytes
	q.letters, q.letterBytes, q.parked, q.parkedBytes = 0, 0, 0, 0
	q.requeueInPlace([]store.Range{{From: 0, To: q.ring.next}}, false)
}

// Drop ends the ready entries among the numbers rs, wherever they stand: they are settled
// elsewhere. Other numbers are passed over.
func (q *Queue) Drop(rs []store.Range, fx *Effects) {
	emptied := 0
	for _, s := range rs {
		for i := q.ring.seek(s.From >> slotBits); i < len(q.ring.dir); i++ {
			c := &q.ring.dir[i]
			if c.num > s.To>>slotBits {
				break
			}
			set := c.ready & within(c.num, s.From, s.To)
			if set == 0 {
				continue
			}
			q.ring.touch(c)
			if q.ring.withhold(c, set) {
				emptied++
			}
			for left := set; left != 0; left &= left - 1 {
				size := int64(c.slots[lowest(left)&slotMask].size)
				q.readyBytes -= size
				q.unackedBytes += size
			}
			q.discard(c, set, settled, fx)
		}
	}
	q.ring.mend(emptied)
	q.trim()
}

// stay keeps unacknowledged entries of c that died in the queue as dead letters.
func (q *Queue) stay(c *chunk, set uint64, why Reason, fx *Effects) {
	for ; set != 0; set &= set - 1 {
		e := &c.slots[lowest(set)&slotMask]
		q.letters++
		q.letterBytes += int64(e.size)
		q.unackedBytes -= int64(e.size)
		q.Depart(c.seq(lowest(set)))
		fx.DeadLetter = append(fx.DeadLetter, Dead{
			Pos: e.pos, Seq: c.seq(lowest(set)), Expiry: e.expiry, Size: e.size,
			Count: e.deliveries, Reason: why, Persistent: e.logged(), Stays: true,
			Seen: q.mayBeSeen(e, c.seq(lowest(set))),
		})
	}
}

// EndLetters ends dead letters that stayed in the queue. Ranges name no others, but for
// numbers that are gone.
func (q *Queue) EndLetters(rs []store.Range, fx *Effects) {
	q.ring.eachUnacked(rs, func(c *chunk, set uint64) {
		q.ring.touch(c)
		for left := set; left != 0; left &= left - 1 {
			size := int64(c.slots[lowest(left)&slotMask].size)
			q.letters--
			q.letterBytes -= size
			q.unackedBytes += size
		}
		q.discard(c, set, settled, fx)
	})
	q.trim()
}

// Live yields, from the one with number from on, each 64 numbers of which the queue holds
// one: the first of them divided by 64, and the set of those that are there. It costs no
// look at the entries. The queue must not change meanwhile.
func (q *Queue) Live(from uint64) iter.Seq2[uint64, uint64] {
	return func(yield func(num, set uint64) bool) {
		r := &q.ring
		for i := r.seek(from >> slotBits); i < len(r.dir); i++ {
			if c := &r.dir[i]; c.live != 0 && !yield(c.num, c.live) {
				return
			}
		}
	}
}

// Since is about how many entries there are from a number on, and never less.
func (q *Queue) Since(from uint64) int {
	r := &q.ring
	if from >= r.next {
		return 0
	}
	chunks := len(r.dir) - r.seek(from>>slotBits)
	return int(min(r.next-from, uint64(min(r.live, chunks<<slotBits))))
}

// LiveAt is the set that Live yields with num, 0 if it yields none.
func (q *Queue) LiveAt(num uint64) uint64 {
	if i := q.ring.seek(num); i < len(q.ring.dir) && q.ring.dir[i].num == num {
		return q.ring.dir[i].live
	}
	return 0
}

// AppendEntries appends the entries of a set that Live yielded, or of a part of it.
func (q *Queue) AppendEntries(to []store.Entry, num, set uint64) []store.Entry {
	var spare slots
	c := &q.ring.dir[q.ring.find(num)]
	entries := c.view(&spare)
	for ; set != 0; set &= set - 1 {
		entries[lowest(set)&slotMask].record(grow(&to), c.seq(lowest(set)))
	}
	return to
}
