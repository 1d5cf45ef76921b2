package queue

import "math/bits"

// Purge removes the ready and waiting messages and returns how many there were. Consumers keep their
// deliveries, and nothing is dead-lettered (amqp-behaviour §4.7). Only the keys of those deliveries stay known.
//
// After LimitSteps it still lists all of them in fx.Settled, so that no crash leaves a part. Only their memory and
// references are released in steps, while Purging. Those steps list them again, which changes nothing.
func (q *Queue) Purge(now int64, fx *Effects) int {
	q.enter(now, fx)
	n := q.Ready() + q.Waiting()
	if n == 0 && q.ring.count(markRemembered) == 0 {
		return 0
	}
	_, size := q.length()
	a := q.postpone()
	a.purging, a.purgeFrom = true, 0
	a.purged += n
	a.purgedBytes += size
	q.counts.Purged += uint64(n)
	q.readyBytes, q.turn = 0, 0
	q.ring.markPurged()
	t := q.tables
	if t != nil {
		t.waitingBytes = 0
		t.sticky.forgetParked()
		t.times.Clear()
		t.suspect.Clear()
	}
	if q.isFair() {
		t.fair.clearLines(now)
	}
	q.purgeSome(fx)
	if q.Purging() && (q.logsNotes() || q.loggedCount > 0) {
		q.settlePurged(fx)
	}
	return n
}

// Purging reports whether Tick has yet to release entries that Purge has removed.
func (q *Queue) Purging() bool { return q.left().purging }

// markPurged marks the ready, blocked and waiting messages and the remembered keys. It unpacks nothing.
func (r *ring) markPurged() {
	r.clearOrder()
	for i := r.first; i < len(r.dir); i++ {
		c := &r.dir[i]
		d := r.detailsAt(c.num)
		c.purged |= c.ready | d.marks[markRemembered] | r.unmarkAll(d, c.live, markWaiting) | r.unmarkAll(d, c.live, markBlocked)
		c.ready = 0
		r.unmarkAll(d, c.live, markUndecided)
		r.unmarkAll(d, c.live, markLined)
	}
}

// settlePurged lists the purged entries in fx.Settled. It unpacks nothing, and so includes those that are not logged. It
// never spans a gap, where the store may have a dead letter that is on its way.
func (q *Queue) settlePurged(fx *Effects) {
	for i := q.ring.seek(q.arrears.purgeFrom); i < len(q.ring.dir); i++ {
		c := &q.ring.dir[i]
		d := q.ring.detailsAt(c.num)
		for set := c.purged & d.keyNote.has; set != 0; set &= set - 1 { // without its message, a commit would be a remembered key
			note := d.keyNote.get(c.seq(lowest(set)))
			if q.ring.marked(note, markNote) {
				q.ring.chunkOf(note).purged |= 1 << (note & slotMask)
			}
		}
		for set := c.purged; set != 0; {
			run := set &^ (set + set&-set) // the lowest run of ones
			fx.settle(c.seq(lowest(run)))
			fx.Settled[len(fx.Settled)-1].To = c.seq(highest(run))
			set &^= run
		}
	}
}

// finishPurge releases all purged entries, whatever the budget.
func (q *Queue) finishPurge(fx *Effects) {
	for q.Purging() {
		q.arrears.listsPurged = false // the list would have no bound
		fx.used.entries = 0
		q.purgeSome(fx)
	}
}

// isPurged reports whether the live entry seq only waits for purgeSome.
func (q *Queue) isPurged(seq uint64) bool {
	return q.Purging() && q.ring.chunkOf(seq).purged>>(seq&slotMask)&1 != 0
}

// purgeSome removes purged entries, oldest first, with the rest of the budget. REQUIRES: Purging.
func (q *Queue) purgeSome(fx *Effects) {
	defer q.trim(fx)
	for i := q.ring.seek(q.arrears.purgeFrom); i < len(q.ring.dir); i++ {
		c := &q.ring.dir[i]
		set := c.purged
		if q.stepped {
			set = lowestOf(set, fx.used.room())
		}
		if set != 0 {
			fx.used.entries += bits.OnesCount64(set)
			q.removePurged(c, set, fx)
		}
		if c.purged != 0 {
			q.arrears.purgeFrom = c.num
			return
		}
	}
	q.arrears.purging, q.arrears.listsPurged = false, false
}

// removePurged removes the purged entries in set. It adds no entry, so c stays valid. The caller must call trim.
func (q *Queue) removePurged(c *chunk, set uint64, fx *Effects) {
	notes := set & q.ring.detailsAt(c.num).marks[markNote]
	set &^= notes
	q.ring.touch(c)
	size := c.bytes(set)
	q.arrears.purged -= bits.OnesCount64(set)
	q.arrears.purgedBytes -= size
	q.unackedBytes += size
	fx.used.dropped += bits.OnesCount64(set)
	if fx.Trace {
		q.trace(c, set, Step{What: "purged"}, fx)
	}
	if q.arrears.listsPurged {
		fx.Purged = q.ring.appendEntries(fx.Purged, c, set, 0, q.seen)
	}
	q.discard(c, set, settled, fx)
	if q.tables == nil {
		return
	}
	for k := range q.tables.left {
		q.tables.left[k].forget = true
	}
	q.followDepartures(fx)
	for ; notes != 0; notes &= notes - 1 {
		q.forgetKey(c.seq(lowest(notes)), fx)
	}
}
