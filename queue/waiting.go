package queue

import (
	"math"

	"amqpd/queue/schedule"
	"amqpd/store"
)

// The kinds of timers, in schedule.Entry.Pos. A timer is not removed when its message stops waiting.
const (
	timerDue   = iota // the message's delay or retry ends
	timerCheck        // the undecided message may have expired, and is asked about
)

// wait makes the unacknowledged message seq, which is e, wait, and sets its timers.
func (q *Queue) wait(seq uint64, e *entry) {
	t, d := q.tables, q.ring.edit(seq)
	q.unackedBytes -= int64(e.size)
	t.waitingBytes += int64(e.size)
	q.ring.mark(seq, markWaiting)
	due := d.due.get(seq)
	if q.Waiting() == 1 || due > t.lastDue {
		t.lastDue = due
	}
	if due > t.now {
		t.times.Add(schedule.Entry{Due: due, Seq: seq, Pos: timerDue})
	}
	if q.undecided(seq, e) && e.flags&flagCancellable == 0 {
		q.ring.mark(seq, markUndecided)
		arrived := min(due, t.now) // the log does not say when a delayed message arrived
		d.arrived.set(seq, arrived)
		t.times.Add(schedule.Entry{Due: arrived + q.rules.prepareTimeout, Seq: seq, Pos: timerCheck})
	}
	q.dropStaleTimers()
	q.unhold(seq)
}

// staleStep is the number of timers that dropStaleTimers examines in one call. There may be millions.
const staleStep = 16

// dropStaleTimers removes some timers of messages that no longer wait, once those are the majority.
func (q *Queue) dropStaleTimers() {
	t := q.tables
	if t.suspect.Len() == 0 && t.times.Len() > 3*q.ring.count(markWaiting)+stepEntries {
		t.suspect, t.times = t.times, schedule.Schedule{}
	}
	var some [staleStep]schedule.Entry
	for _, e := range t.suspect.Due(some[:0], math.MaxInt64, staleStep) {
		if e.Pos == timerDue && q.ring.marked(e.Seq, markWaiting) && q.ring.detailsOf(e.Seq).due.get(e.Seq) <= e.Due ||
			e.Pos == timerCheck && q.ring.marked(e.Seq, markUndecided) {
			t.times.Add(e)
		}
	}
}

// soonest returns the schedule that has the next timer.
func (t *tables) soonest() *schedule.Schedule {
	suspect, some := t.suspect.Next()
	if due, others := t.times.Next(); some && (!others || suspect < due) {
		return &t.suspect
	}
	return &t.times
}

// runTimers handles up to stepEntries timers that are due. It delivers after each, so that a consumer that
// keeps up gets the messages in the order of their times.
func (q *Queue) runTimers(fx *Effects) {
	t := q.tables
	var one [1]schedule.Entry
	for range stepEntries {
		if q.stepped && fx.used.timers >= stepEntries {
			break
		}
		if q.suspended || len(t.soonest().Due(one[:0], t.now, 1)) == 0 {
			break
		}
		if e := q.neededBy(one[0]); e != nil && q.lacks(e, forTimer, t.now) {
			t.times.Add(one[0])
			break
		}
		fx.used.timers++
		if one[0].Pos == timerCheck {
			q.check(one[0].Seq, fx)
		} else {
			q.proceed(one[0].Seq, fx)
		}
		q.dispatch(t.now, fx)
	}
	q.expireHeads(t.now, fx)
}

// proceed ends the wait of message seq, if it waits and nothing holds it any longer.
func (q *Queue) proceed(seq uint64, fx *Effects) {
	t, d := q.tables, q.ring.detailsOf(seq)
	if !q.ring.marked(seq, markWaiting) || d.due.get(seq) > t.now {
		return
	}
	e := q.ring.at(seq)
	instant := e.flags&flagInstant != 0
	switch {
	case e.expired(t.now) && !instant:
		q.discardInactive(seq, Expired, fx)
		q.trim(fx)
	case q.undecided(seq, e):
		if e.flags&flagCancellable != 0 {
			q.commit(seq, fx)
		}
	case q.keyIsUnsafe(seq):
		t.safety.await(seq, q.ring.next)
	default:
		e.flags &^= flagInstant
		q.hold(seq, e)
		if q.place(seq); instant {
			q.lastChance(seq, fx)
		}
	}
}

// proceedWhenDue is proceed for a message that may have no timer, because it was due before the clock went back. An expiry
// that does not fit into the step is left to a timer too.
func (q *Queue) proceedWhenDue(seq uint64, fx *Effects) {
	t, due := q.tables, q.ring.detailsOf(seq).due.get(seq)
	if due > t.now || q.expiredWaiting(seq) && !q.spend(fx) {
		t.times.Add(schedule.Entry{Due: max(due, t.now), Seq: seq, Pos: timerDue})
		return
	}
	q.proceed(seq, fx)
}

// expiredWaiting reports whether message seq waits, and proceed would find it expired.
func (q *Queue) expiredWaiting(seq uint64) bool {
	if !q.ring.marked(seq, markWaiting) {
		return false
	}
	e := q.ring.at(seq)
	return e.expired(q.tables.now) && e.flags&flagInstant == 0
}

// instantGrace is how long, in ms, a message with a TTL of 0 may wait for the ceiling if a consumer is free.
const instantGrace = 1000

// lastChance delivers the ready message seq, which has a TTL of 0, if a consumer has room for it.
func (q *Queue) lastChance(seq uint64, fx *Effects) {
	q.wakeViews()
	if !q.ring.isReady(seq) || q.Demand(q.ring.ready) < q.ring.ready {
		return
	}
	e, now := q.ring.at(seq), q.tables.now
	expiry := e.expiry
	e.expiry = now + instantGrace
	q.dispatch(now, fx)
	if e = q.ring.at(seq); e != nil && (!q.ring.isReady(seq) || q.rotation.front() == nil) {
		e.expiry = expiry
	}
}

// Waiting returns the number of messages that are delayed, undecided, or before their retry.
func (q *Queue) Waiting() int { return q.ring.count(markWaiting) }

// DelayedBetween returns bounds for the times of the delayed messages, or zeros if there are none. They are exact unless
// messages were prepared, or have stopped waiting early.
func (q *Queue) DelayedBetween() (first, last int64) {
	if q.Waiting() == q.ring.count(markUndecided) {
		return 0, 0
	}
	first, _ = q.tables.soonest().Next()
	return first, q.tables.lastDue
}

// Waits reports whether message seq waits, and if so whether for a client's decision.
func (q *Queue) Waits(seq uint64) (waits, undecided bool) {
	return q.ring.marked(seq, markWaiting), q.ring.marked(seq, markUndecided)
}

// fullOfWaiting reports whether the waiting messages leave no room for another one, however many ready ones
// are dropped. REQUIRES: q.tables is set.
func (q *Queue) fullOfWaiting(size uint32) bool {
	return !q.rules.rejects && q.exceeds(int64(q.Waiting())+1, q.tables.waitingBytes+int64(size))
}

// Due returns the time before which message seq is not delivered, or 0 if it never had one.
func (q *Queue) Due(seq uint64) int64 { return q.ring.detailsOf(seq).due.get(seq) }

// Undecided reports whether an entry of Browse is a prepared or cancellable message that has not been committed.
func (q *Queue) Undecided(e *store.Entry) bool {
	return entryFlags(e.Flags)&flagPrepared != 0 && q.ring.detailsOf(e.Seq).keyNote.get(e.Seq) == 0
}

// keyIsUnsafe reports whether a failover could still lose the key of message seq, or its commit.
func (q *Queue) keyIsUnsafe(seq uint64) bool {
	d := q.ring.detailsOf(seq)
	return d.key.get(seq) != noKey && max(seq, d.keyNote.get(seq)) >= q.safe()
}

// readyToWithhold makes the blocked and the waiting messages among seqs ready, so that Withhold can take them. It leaves out those
// that are undecided. A claim is for messages that an earlier leader had already delivered.
func (q *Queue) readyToWithhold(now int64, seqs []uint64, claim bool) {
	for _, seq := range seqs {
		waits := q.ring.marked(seq, markWaiting)
		if !waits && !q.ring.marked(seq, markBlocked) {
			continue
		}
		if !claim && waits && q.keyIsUnsafe(seq) {
			continue
		}
		if claim && !q.suspended && q.groupIsHeld(seq) { // the claim is late, and an older message was delivered again
			continue
		}
		if e := q.ring.at(seq); !e.expired(now) && !q.undecided(seq, e) {
			if claim || !waits { // otherwise Reinstate may have to go on with the wait
				e.flags &^= flagInstant
			}
			q.hold(seq, e)
			q.requeueInPlace([]store.Range{{From: seq, To: seq}}, false)
		}
	}
}
