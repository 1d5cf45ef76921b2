package queue

import "amqpd/store"

// Dispatch retries delivery to all consumers whose gate was closed. Wake does the same for a single
// consumer.
func (q *Queue) Dispatch(now int64, fx *Effects) {
	for c := q.rotation.gated.first; c != nil; c = q.rotation.gated.first {
		q.rotation.rejoin(c)
	}
	q.dispatch(now, fx)
}

// Wake retries delivery to a consumer whose gate has reopened, or that has credit again. It does nothing for
// any other.
func (q *Queue) Wake(now int64, c *Consumer, fx *Effects) {
	if c.state == gated || c.state == full && !c.atLimit() {
		q.rotation.rejoin(c)
		q.dispatch(now, fx)
	}
}

// dispatch delivers until no message is ready or no consumer has room. Every operation that may change
// either condition ends by calling it. After expiring stepEntries messages it stops and leaves the
// rest to Tick.
func (q *Queue) dispatch(now int64, fx *Effects) { q.dispatchAsOf(now, now, fx) }

// dispatchAsOf is dispatch for which only the messages count as expired that were at the time asOf.
func (q *Queue) dispatchAsOf(now, asOf int64, fx *Effects) {
	q.enter(now, fx)
	q.followRates(now)
	if q.headUnknown() {
		return
	}
	if q.hasStickyGroups() {
		q.feedStarved()
	}
	if q.ring.views != nil {
		q.dispatchViews(now, asOf, fx)
		return
	}
	left := stepEntries
	for q.ring.ready > 0 && q.rotation.front() != nil && left > 0 {
		level := q.headLevel()
		if q.deadlines {
			if n := q.expireHead(level, asOf, left, fx); n > 0 {
				left -= n
				q.trim(fx)
				continue
			}
		}
		in, slot := q.ring.head(level)
		e := &in.slots[slot&slotMask]
		if q.unfinished && e.expired(asOf) {
			return
		}
		if q.stopped(level) || !fx.keepsInMemory(e) && q.lacks(e, forDelivery, now) {
			return
		}
		if q.hasStickyGroups() && q.serveHolder(now, in.seq(slot), fx) {
			left--
			continue
		}
		c := q.rotation.next()
		if c == nil {
			return
		}
		d := grow(&fx.Deliver)
		d.Consumer = c
		q.takeHead(d, level, in, slot, c.NoAck, fx)
		q.delivered(now, c)
	}
	q.unfinished = q.unfinished || q.stepped && left == 0
}

// delivered counts a delivery to c and advances the rotation.
func (q *Queue) delivered(now int64, c *Consumer) {
	if c.NoAck {
		q.counts.DeliveredNoAck++
	} else {
		q.counts.Delivered++
	}
	q.spendRate(now)
	q.rotation.served(c)
}

// takeHead takes the head of a level, which is at slot in c, for delivery and describes it in d. The entry becomes
// unacknowledged, or with noAck is removed. A replicated queue keeps even a noAck entry for now,
// because if the local bytes turn out to be damaged, another replica may have them intact.
func (q *Queue) takeHead(d *Delivery, level int, c *chunk, slot uint64, noAck bool, fx *Effects) {
	e := &c.slots[slot&slotMask]
	d.Seq, d.Pos, d.Size, d.Count = c.seq(slot), e.pos, e.size, e.deliveries
	d.Redelivered, d.Acquired, d.Due = q.mayBeSeen(e, d.Seq), 0, 0
	if q.tables != nil {
		d.Due = q.Due(d.Seq)
	}
	if d.Redelivered {
		d.Acquired = q.Acquired(d.Seq, e.deliveries)
		q.counts.Redelivered++
		d.countDoubt(e.released())
	} else if e.logged() && !noAck {
		q.noteDelivered(d.Seq, fx)
	} else if !noAck {
		q.handed = max(q.handed, d.Seq+1)
	}
	if e.flags&flagRedelivered == 0 {
		q.taken = max(q.taken, d.Seq+1)
	}
	q.reached = max(q.reached, d.Seq+1)
	q.ring.take(level, c, slot)
	q.endTurn(level)
	if q.kind.moves && !noAck {
		q.noteOrder(d.Seq)
	}
	q.readyBytes -= int64(d.Size)
	q.unackedBytes += int64(d.Size)
	if q.isFair() {
		q.takeFromLine(d.Seq, true)
	}
	if noAck && q.rules.listsAcked {
		q.listAcked(c, slot, d.Consumer, fx)
	}
	if d.Stays = noAck && q.logAll; noAck && !d.Stays {
		q.discard(c, 1<<slot, settled, fx)
		q.trim(fx)
	} else if d.Stays && q.tables != nil {
		q.depart(c, 1<<slot, settled, true)
		q.trim(fx)
	} else if q.tables != nil {
		q.stick(d.Consumer, d.Seq)
		q.chooseTurn()
	}
}

// countDoubt implements Consumer.CountsDoubt. released means that no earlier delivery can have been processed.
func (d *Delivery) countDoubt(released bool) {
	if d.Redelivered && !released && d.Consumer != nil && d.Consumer.CountsDoubt {
		d.Count = max(d.Count, 1)
	}
}

// mayBeSeen reports whether the entry may have been delivered before.
func (q *Queue) mayBeSeen(e *entry, seq uint64) bool {
	return e.flags&flagRedelivered != 0 || seq < q.seen
}

// MayBeSeen is mayBeSeen for an entry of Browse.
func (q *Queue) MayBeSeen(e *store.Entry) bool {
	return e.Flags&store.FlagRedelivered != 0 || e.Seq < q.seen
}

// noteDelivered asks the store to record that entry seq may have been delivered.
func (q *Queue) noteDelivered(seq uint64, fx *Effects) {
	if seq >= q.horizon {
		q.horizon = seq + 1
		fx.Delivered = q.horizon
	}
}

// handOver delivers a newly published message directly to c. The message becomes an entry only if c
// acknowledges, and in that case it is logged as already delivered.
func (q *Queue) handOver(now int64, c *Consumer, m *Message, fx *Effects) {
	d := grow(&fx.Deliver)
	d.Consumer, d.Seq, d.Pos, d.Size, d.Due = c, 0, m.Pos, m.Size, 0
	d.Count, d.Redelivered, d.Stays, d.Acquired = m.Deliveries, m.Redelivered, false, 0
	q.endTurn(normalLevel)
	if c.NoAck {
		if q.rules.listsAcked {
			listHandedOver(m, c, fx)
		}
		fx.Release = append(fx.Release, m.Pos)
		q.passed = q.ring.next
	} else {
		d.Seq = q.ring.next
		d.Redelivered = m.Redelivered || d.Seq < q.seen
		q.handed, q.reached, q.taken = d.Seq+1, d.Seq+1, d.Seq+1
		e := q.appendEntry(now, m, false)
		q.unackedBytes += int64(m.Size)
		if q.kind.moves {
			q.noteOrder(d.Seq)
		}
		if q.logs(m) {
			q.log(e, d.Seq, store.FlagRedelivered, fx)
		}
	}
	if d.Redelivered {
		q.counts.Redelivered++
		d.Acquired = q.Acquired(0, m.Deliveries)
		d.countDoubt(false)
	}
	q.delivered(now, c)
}

// PassThrough is the fast path to a no-ack consumer. It counts a message of size bytes as published
// and delivered, and returns the consumer, whose Gate has reserved room. The queue keeps no record of
// the message, so the broker may write it straight from the read buffer. If PassThrough returns nil,
// the caller must use Publish. It is not for messages with a due time, a group or a key.
func (q *Queue) PassThrough(now int64, size uint32) *Consumer {
	if q.ring.ready != 0 || q.ring.views != nil || q.rules.listsAcked || q.headUnknown() || q.rules.limited && q.refuses(size) {
		return nil
	}
	for {
		c := q.rotation.front()
		if c == nil || !c.NoAck {
			return nil
		}
		if c.Gate == nil || c.Gate.Take() {
			q.counts.Published++
			q.counts.DeliveredNoAck++
			q.passed = q.ring.next
			q.endTurn(normalLevel)
			q.spendRate(now)
			if c.Credit == nil { // saves the call
				c.group.line.rotate()
			} else {
				q.rotation.served(c)
			}
			return c
		}
		q.rotation.leave(c, gated)
	}
}

// Get takes one message for basic.get (amqp-behaviour §5.3) and reports whether there was one. It
// counts as use of the queue and ignores prefetch limits. With noAck the message either has Stays set
// or is listed in fx.Release, to be released after the reply is written. Otherwise it is settled later
// with a nil Consumer. Ready gives the message-count for the reply. After false, AwaitsHead and Unfinished say
// whether to try again.
//
// The broker decides which queues refuse basic.get (streams, and quorum queues with a single active
// consumer).
func (q *Queue) Get(now int64, noAck bool, fx *Effects) (Delivery, bool) {
	if q.deleted {
		return Delivery{}, false
	}
	q.Touch(now)
	if q.enter(now, fx); q.tables != nil {
		q.runTimers(fx)
	}
	q.followRates(now)
	for q.expireHeads(now, fx) { // expire everything due, so that get-empty is accurate
	}
	if q.Purging() && q.ring.ready == 0 && q.Ready() > 0 { // they may be behind purged messages of their groups
		q.unfinished = true
	}
	if q.unfinished {
		return Delivery{}, false
	}
	if q.ring.ready == 0 || q.rotation.stopped() || q.stopped(q.headLevel()) {
		q.counts.GotNothing++
		return Delivery{}, false
	}
	c, slot := q.ring.head(q.headLevel())
	if !fx.keepsInMemory(&c.slots[slot]) && q.lacks(&c.slots[slot], forDelivery, now) {
		return Delivery{}, false
	}
	if noAck {
		q.counts.GotNoAck++
	} else {
		q.counts.Got++
	}
	var d Delivery
	q.takeHead(&d, q.headLevel(), c, slot, noAck, fx)
	q.spendRate(now)
	return d, true
}
