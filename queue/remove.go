package queue

// Purge removes the ready and waiting messages and returns how many there were. Consumers keep their
// deliveries, and nothing is dead-lettered (amqp-behaviour §4.7). Only the keys of those deliveries stay known.
func (q *Queue) Purge(now int64, fx *Effects) int {
	q.enter(now, fx)
	n := q.Ready() + q.Waiting()
	if n == 0 && q.tables == nil {
		return 0
	}
	q.counts.Purged += uint64(n)
	q.unackedBytes += q.readyBytes
	q.readyBytes, q.turn = 0, 0
	q.ring.clearOrder()
	if q.tables != nil {
		q.purgeDetailed(fx)
		q.trim(fx)
		return n
	}
	for i := q.ring.first; i < len(q.ring.dir); i++ {
		c := &q.ring.dir[i]
		if set := c.ready; set != 0 {
			c.ready = 0
			q.purgeSet(c, set, fx)
		}
	}
	q.trim(fx)
	return n
}

// purgeSet removes the entries in set for Purge.
func (q *Queue) purgeSet(c *chunk, set uint64, fx *Effects) {
	if fx.Trace {
		q.trace(c, set, Step{What: "purged"}, fx)
	}
	q.discard(c, set, settled, fx)
}

// purgeDetailed is Purge for a queue with tables. It starts with the newest messages, so that no group gets a new
// head. The caller must call trim.
func (q *Queue) purgeDetailed(fx *Effects) {
	t := q.tables
	q.unackedBytes += t.waitingBytes
	t.waitingBytes = 0
	t.sticky.forgetParked()
	for i := len(q.ring.dir) - 1; i >= q.ring.first; i-- {
		c := &q.ring.dir[i]
		if c.live == 0 {
			continue
		}
		q.ring.touch(c)
		d := q.ring.detailsAt(c.num)
		set, remembered := c.ready|d.marks[markWaiting]|d.marks[markBlocked], d.marks[markRemembered]
		q.ring.unmarkAll(d, set, markWaiting)
		q.ring.unmarkAll(d, set, markBlocked)
		if c.ready = 0; set != 0 {
			q.purgeSet(c, set, fx)
		}
		for k := range t.left {
			t.left[k].forget = true
		}
		q.followDepartures(fx)
		for ; remembered != 0; remembered &= remembered - 1 {
			q.forgetKey(c.seq(lowest(remembered)), fx)
		}
	}
	t.times.Clear()
	t.suspect.Clear()
}

// RejectReady discards up to maxExpireBatch messages from the head, as rejected unless they have expired.
func (q *Queue) RejectReady(now int64, fx *Effects) {
	q.enter(now, fx)
	for n := 0; n < maxExpireBatch && q.ring.ready > 0; n++ {
		level, why := q.headLevel(), Rejected
		c, slot := q.ring.head(level)
		if c.slots[slot].expired(now) {
			why = Expired
		}
		q.dropHead(level, why, fx)
		q.endTurn(level)
	}
	q.trim(fx)
}

// CancelAll is Cancel for all consumers and browsers, which it returns.
func (q *Queue) CancelAll(now int64) []*Consumer {
	all := q.subscribers()
	q.removeConsumers(now, all)
	return all
}

// Delete releases every message and lists the consumers in fx.Cancelled. It returns the number of
// ready and waiting messages and dead-letters nothing (amqp-behaviour §4.7). It leaves fx.Settled alone, because
// the broker deletes the whole queue from the store. Later operations on the queue do nothing.
func (q *Queue) Delete(now int64, fx *Effects) int {
	if q.deleted {
		return 0
	}
	n := q.Ready() + q.Waiting()
	var spare slots
	for i := q.ring.first; i < len(q.ring.dir); i++ {
		c := &q.ring.dir[i]
		if c.live == 0 {
			c.free()
			continue
		}
		entries := c.view(&spare)
		for left := q.ring.messages(c); left != 0; left &= left - 1 {
			fx.Release = append(fx.Release, entries[lowest(left)&slotMask].pos)
			if fx.Trace {
				fx.step(Step{Pos: fx.Release[len(fx.Release)-1], What: "deleted"})
			}
		}
		c.live, c.ready = 0, 0
		c.free()
	}
	q.cancelAll(fx)
	*q = Queue{
		id: q.id, durable: q.durable, deleted: true, kind: q.kind, singleActive: q.singleActive, rules: q.rules,
		ring: ring{next: q.ring.next}, counts: q.counts,
	}
	return n
}

// Deleted reports whether Delete has been called.
func (q *Queue) Deleted() bool { return q.deleted }
