package queue

import (
	"errors"
	"slices"
)

// In a fair queue each message has a key, whose hash is logged in place of a group's. The key with the fewest unacknowledged messages
// goes next, and equal keys take turns. The messages of one key leave oldest first.
//
// The messages wait in the lines of their keys, with markBlocked. Only the one whose turn is next is ready in the ring, so delivering
// works as in any other queue. Whatever changes a key is followed by chooseTurn.
//
//	          joinLine             takeFromLine
//	Offer ──────────────► lined ─────────────────► held ─────► leaves (leaveKey)
//	                        ▲                       │
//	                        └─── waiting ◄──────────┘ returned (unhold)
//
// A message that was queued before the queue became fair has no key. It stays ready, and so goes before the newer ones.
// The leader builds all of this from the entries, so the turns begin anew after a restart or a failover.

// ErrFairFilter is returned by Subscribe for a consumer with a filter. If that consumer did not want the message whose turn it is, all
// keys would wait.
var ErrFairFilter = errors.New("a fair queue takes no consumer with a selector")

// isFair reports whether the keys take turns now.
func (q *Queue) isFair() bool { return q.tables != nil && q.tables.fair != nil }

// AwaitsFairness reports whether the queue is set to be fair, but still has a consumer with a filter from before that.
func (q *Queue) AwaitsFairness() bool {
	if !q.rules.fair || q.ring.views == nil {
		return false
	}
	return slices.ContainsFunc(q.ring.views.all, func(v *view) bool { return !v.browses })
}

// reviewFairness begins or ends the turns, after the settings, the consumers or the leader have changed.
func (q *Queue) reviewFairness() {
	if q.tables == nil || !q.tables.built {
		return
	}
	switch wanted := q.rules.fair && !q.AwaitsFairness(); {
	case wanted && !q.isFair():
		q.beginTurns()
	case wanted:
		q.tables.fair.setLimits(q.rules.keyLimits, q.tables.now)
		q.chooseTurn()
	case q.isFair():
		q.endTurns()
	}
}

// beginTurns sorts the messages that have a key into their lines, and counts those that consumers hold.
func (q *Queue) beginTurns() {
	f := newFairTable(q.rules.keyLimits)
	q.tables.fair = f
	q.tables.sticky = stickyTable{}
	emptied := 0
	q.eachDetailed(func(c *chunk, d *details) {
		keyed := d.group.has & q.ring.messages(c) &^ d.marks[markLeft]
		ready, held := keyed&c.ready, keyed&c.unacked()&^d.inactive()
		if ready != 0 {
			q.ring.touch(c)
			if q.ring.withhold(c, ready) {
				emptied++
			}
			q.ring.markAll(d, ready, markBlocked)
		}
		q.ring.markAll(d, d.marks[markBlocked], markLined)
		q.ring.markAll(d, held, markHeld)
		for set := d.marks[markLined]; set != 0; set &= set - 1 {
			seq := c.seq(lowest(set))
			f.keyOf(d.group.get(seq)).line.add(seq)
		}
		for ; held != 0; held &= held - 1 {
			f.keyOf(d.group.get(c.seq(lowest(held)))).unacked++
		}
	})
	q.ring.reorder(emptied)
	f.rankAll(q.tables.now)
	q.chooseTurn()
}

// endTurns makes all lined messages ready, in their order of arrival.
func (q *Queue) endTurns() {
	q.withdrawTurn()
	q.tables.fair = nil
	q.eachDetailed(func(c *chunk, d *details) {
		q.ring.unmarkAll(d, c.live, markLined)
		q.ring.unmarkAll(d, c.live, markHeld)
		blocked := q.ring.unmarkAll(d, c.live, markBlocked)
		if blocked != 0 {
			q.ring.touch(c)
			q.ring.back(c, blocked)
		}
	})
}

// takesTurns reports whether a message with this hash belongs in the line of a key.
func (q *Queue) takesTurns(hash uint64) bool { return hash != 0 && q.tables.fair != nil }

// joinLine adds the blocked message seq to the line of its key.
func (q *Queue) joinLine(hash, seq uint64) {
	f := q.tables.fair
	k := f.keyOf(hash)
	q.ring.mark(seq, markLined)
	k.line.add(seq)
	if q.ring.unmark(seq, markHeld) {
		k.unacked--
	}
	f.rank(k, q.tables.now)
	q.chooseTurn()
}

// takeFromLine records that the ready or waiting message seq has become unacknowledged. Only a delivery uses up its key's turn and rate.
// The caller must call chooseTurn.
func (q *Queue) takeFromLine(seq uint64, delivered bool) {
	f, hash := q.tables.fair, q.ring.detailsOf(seq).group.get(seq)
	if hash == 0 {
		return
	}
	k := f.keyOf(hash)
	if q.ring.unmark(seq, markLined) {
		q.leaveLine(k, seq)
	}
	q.ring.mark(seq, markHeld)
	k.unacked++
	if delivered {
		f.served(k, q.tables.now)
	}
	f.rank(k, q.tables.now)
}

// leaveLine removes message seq, which no longer has markLined, from the line of k.
func (q *Queue) leaveLine(k *fairKey, seq uint64) {
	if q.tables.fair.turn == seq {
		q.tables.fair.turn = 0
	}
	k.line.remove(seq, func(seq uint64) bool { return q.ring.marked(seq, markLined) })
}

// unhold records that message seq is no longer unacknowledged, if its key has counted it as that. The caller must call chooseTurn.
func (q *Queue) unhold(seq uint64) {
	if q.ring.unmark(seq, markHeld) {
		f := q.tables.fair
		k := f.keys[q.ring.detailsOf(seq).group.get(seq)]
		k.unacked--
		f.rank(k, q.tables.now)
	}
}

// leaveKey records that message seq leaves the queue. The caller must call chooseTurn.
func (q *Queue) leaveKey(hash, seq uint64) {
	q.unhold(seq)
	if q.ring.unmark(seq, markLined) {
		f := q.tables.fair
		k := f.keys[hash]
		q.leaveLine(k, seq)
		f.rank(k, q.tables.now)
	}
}

// chooseTurn makes the oldest message of the best key ready, in place of an earlier choice. It does nothing unless the queue is fair.
// Like touch, it invalidates pointers to entries.
func (q *Queue) chooseTurn() {
	if !q.isFair() {
		return
	}
	f := q.tables.fair
	f.wake(q.tables.now)
	next := f.next()
	if next == f.turn {
		return
	}
	q.withdrawTurn()
	if next != 0 {
		f.turn = next
		q.ring.unmark(next, markBlocked)
		q.ring.backOne(next)
	}
}

// withdrawTurn blocks the message whose turn is next, if there is one.
func (q *Queue) withdrawTurn() {
	f := q.tables.fair
	if f.turn == 0 {
		return
	}
	c := q.ring.chunkOf(f.turn)
	q.ring.touch(c)
	q.ring.takeAny(c, f.turn&slotMask)
	q.ring.mark(f.turn, markBlocked)
	f.turn = 0
}

// oldestLined returns the oldest message that waits behind the next turn, or nil. It expires as the head of a plain queue does. Otherwise
// a key that is held back by its limits would keep its messages beyond their TTL.
func (q *Queue) oldestLined() (seq uint64, e *entry) {
	if !q.isFair() || q.ring.count(markBlocked) == 0 {
		return 0, nil
	}
	seq = q.ring.oldest(markBlocked)
	return seq, q.ring.at(seq)
}

// expireLined removes up to limit expired messages from the lines, oldest first, and returns their number. The caller must call trim.
func (q *Queue) expireLined(now int64, limit int, fx *Effects) (n int) {
	for ; n < limit; n++ {
		seq, e := q.oldestLined()
		if e == nil || !e.expired(now) || !q.spend(fx) {
			break
		}
		turn := q.tables.fair.turn
		if turn != 0 && turn < seq && q.ring.at(turn).expired(now) && !q.readsForConsumer() { // dead letters keep the order of their key
			q.withdrawTurn()
			seq = turn
		}
		q.discardInactive(seq, Expired, fx)
		q.followDepartures(fx)
	}
	return n
}
