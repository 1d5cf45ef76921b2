package queue

// This file implements message TTL and queue expiry (amqp-behaviour §5.7, §4.7).
//
// A deadline is set when a message is enqueued and survives a requeue. Messages expire only at the
// head of their level, so only the heads need watching. An expired message behind an unexpired one
// still counts until it reaches the head, but is never delivered.

// deadline returns the expiry time of a message enqueued at now. The message or the queue must have a
// TTL.
func (q *Queue) deadline(now, ttl int64) int64 {
	switch {
	case ttl < 0:
		ttl = q.rules.ttl
	case q.rules.ttl >= 0:
		ttl = min(ttl, q.rules.ttl)
	}
	return now + ttl
}

// deadlineOf is deadline for a new message. The time that it has waited does not count against a TTL of 0, which
// asks only for a free consumer, nor against one that begins after a delay.
func (q *Queue) deadlineOf(now int64, m *Message) int64 {
	at := q.deadline(now, m.TTL)
	if at == now || m.Due != 0 {
		return at
	}
	return at - int64(m.Waited)
}

// overdue reports whether a new message has expired on its way.
func (q *Queue) overdue(now int64, m *Message) bool {
	return m.Waited > 0 && (q.rules.ttl >= 0 || m.TTL >= 0) && q.deadlineOf(now, m) < now
}

// expireHeads removes up to stepEntries expired messages from the heads of the levels, and reports whether it removed
// any. If more are due, Deadline is in the past and the next Tick continues.
func (q *Queue) expireHeads(now int64, fx *Effects) bool {
	if !q.deadlines || q.Ready() == 0 || q.suspended {
		return false
	}
	left := stepEntries
	if q.isFair() {
		left -= q.expireLined(now, left, fx)
	}
	for level := q.ring.top(); level >= 0; level = q.ring.under(level) {
		left -= q.expireHead(level, now, left, fx)
	}
	if left == stepEntries {
		return false
	}
	q.unfinished = q.unfinished || q.stepped && left == 0
	q.trim(fx)
	return true
}

// expireHead removes up to limit expired messages from the head of a non-empty level and returns their
// number. The caller must call trim.
func (q *Queue) expireHead(level int, now int64, limit int, fx *Effects) (n int) {
	for n < limit && q.ring.ready > 0 && (q.ring.levels == nil || q.ring.levels.has(level)) {
		c, slot := q.ring.head(level)
		e := &c.slots[slot]
		if !e.expired(now) || (q.readsForConsumer() && !q.source.Has(e.pos)) || !q.spend(fx) {
			break
		}
		q.dropHead(level, Expired, fx)
		n++
	}
	return n
}

// Touch restarts the x-expires timer. A declare, even a passive one, and a basic.get count as use of
// the queue.
func (q *Queue) Touch(now int64) { q.idleSince = now }

// IdleSince returns the time from which x-expires counts.
func (q *Queue) IdleSince() int64 { return q.idleSince }

// LastArrivalBefore returns when the newest message before a sequence number has arrived, going by its deadline and the queue's
// TTL. It returns 0 if there is no such message, or the queue does not dead-letter by a TTL of its own.
func (q *Queue) LastArrivalBefore(seq uint64) int64 {
	if seq <= 1 || q.rules.ttl < 0 || !q.rules.deadLetter {
		return 0
	}
	for e := range q.BrowseBack(seq - 1) {
		return max(e.Expiry-q.rules.ttl, 0)
	}
	return 0
}

// Tick ends the waits that are due, forgets old keys, removes expired messages from the heads, continues
// the work of earlier steps, and sets fx.Delete if the queue has been unused for longer than
// x-expires. It must be called at Deadline and may be called at any time. It sets
// fx.Delete on every call until the queue is used or deleted.
func (q *Queue) Tick(now int64, fx *Effects) {
	if q.deleted {
		return
	}
	if q.enter(now, fx); q.tables != nil {
		q.runTimers(fx)
		q.forgetOldKeys(fx)
		q.endDisconnected(now, fx)
	}
	q.tickDue = false
	q.resumeWork(now, fx)
	q.dispatch(now, fx) // an earlier dispatch may have stopped at stepEntries
	if q.stepped && !q.limitsLater {
		q.EnforceLimits(now, fx)
	}
	if q.Purging() {
		q.purgeSome(fx)
	}
	if q.MayExpire() && q.idleSince == 0 {
		q.idleSince = now
	}
	fx.Delete = fx.Delete || q.Unused(now)
}

// Unused reports whether the queue has been unused for longer than x-expires. Before deleting the
// queue, the caller should block new users and check again.
func (q *Queue) Unused(now int64) bool {
	return q.MayExpire() && q.idleSince != 0 && now >= q.idleSince+q.rules.expires
}

// HasDue reports whether a message is due to be dead-lettered, or a timer that may cause that. Either remains after a
// Tick if there were more than stepEntries, or the queue is Stalled.
func (q *Queue) HasDue(now int64) bool {
	if !q.rules.deadLetter {
		return false
	}
	if q.unfinished || q.timerDue(now) {
		return true
	}
	if !q.deadlines {
		return false
	}
	due := q.nextExpiry()
	return due != 0 && due <= now
}

// nextExpiry returns the earliest deadline among the messages that can expire where they are, or 0.
func (q *Queue) nextExpiry() (due int64) {
	_, lined := q.oldestLined()
	if lined != nil {
		due = lined.expiry
	}
	if q.ring.ready == 0 {
		return due
	}
	for level := q.ring.top(); level >= 0; level = q.ring.under(level) {
		c, slot := q.ring.head(level)
		due = sooner(due, c.slots[slot].expiry)
	}
	return due
}

// MayExpire reports whether the x-expires timer is running. It does not run while there are consumers.
func (q *Queue) MayExpire() bool {
	return q.rules.expires >= 0 && q.consumers.Len() == 0 && q.firstDisconnected() == nil && !q.deleted && !q.suspended
}

// Deadline returns the time of the next required Tick in Unix ms, or 0 if none is needed. Any
// operation may change the result, and the call is cheap.
func (q *Queue) Deadline() int64 {
	if q.unfinished || q.Purging() {
		return 1
	}
	due := int64(0)
	if q.MayExpire() {
		due = max(q.idleSince, 1)
		if q.idleSince > 0 {
			due += q.rules.expires
		}
	}
	due = sooner(due, q.firstDisconnected().deadline())
	if q.rate != nil || q.tables != nil {
		due = sooner(due, q.rateDeadline())
	}
	if q.Stalled() {
		return due
	}
	if q.ring.views != nil && q.ring.views.dispatchDue {
		return 1
	}
	if q.tables != nil {
		due = sooner(due, q.tablesDeadline())
	}
	if !q.deadlines || q.suspended {
		return due
	}
	return sooner(due, q.nextExpiry())
}
