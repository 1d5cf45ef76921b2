package broker

import (
	"log/slog"
	"slices"

	"amqpd/broker/internal/backup"
	"amqpd/broker/internal/timer"
	"amqpd/queue"
	"amqpd/store"
)

// retryList holds dead letters of one source queue that must be published again, oldest first.
//
// A source queue has one list for each target queue whose node is down or out of disk space. Newer dead letters for that
// target queue up behind, while other targets get theirs immediately. One more list holds messages
// that must be routed again, with the bindings and dead-letter exchange at the time of the retry. A
// message goes there if the disk could not read it, if the node's bindings may be stale, or if it is
// dead-lettered at least once and was nacked or unroutable (amqp-behaviour §5.8).
//
// In the store and on replicas the messages remain live entries of the source queue, so a restart or
// the next leader finds them. They count toward that queue's limits.
//
// A list exists only while it is not empty. All fields except timer are guarded by the queue's mu, and
// only the timer function removes messages.
type retryList struct {
	q        *localQueue
	to       uint64 // ID of the target queue, or 0 for messages that must be routed
	timer    timer.Timer[*batch]
	list     []waitingLetter // oldest first; each holds a store reference
	pause    int64           // ms until the next attempt
	unrouted bool            // some wait for current bindings or for the disk, so all newer ones must wait too
}

// waitingLetter is a message in a retryList.
type waitingLetter struct {
	queue.Dead
	from        *deadLetterTarget // the settings that it was routed with; nil if it is not routed yet
	reached     []uint64          // queues that already have it
	redelivered bool              // other queues may have it too
	flights     []flight          // queues whose acks are late
	lists       *int              // number of lists that it is on; nil if only one
}

const (
	// retryWindow is the number of unrouted messages that are retried together. If none of them
	// succeeds, the rest of the list is not tried. Lists for one target queue use batchMessages
	// instead.
	retryWindow = 32
	// retryTurns limits the windows that one run of the timer tries.
	retryTurns = 16
	// retryPause is the pause after a failed attempt, in milliseconds. It doubles with each failure,
	// up to retryPauseMax, except for delayed messages and while the disk is full.
	retryPause    = 1000
	retryPauseMax = 30_000
)

// add appends dead letters to the list. REQUIRES q.mu.
func (x *retryList) add(letters []queue.Dead) {
	size := int64(0)
	for i := range letters {
		x.list = append(x.list, waitingLetter{Dead: letters[i], redelivered: x.q.mayRepeat(&letters[i])})
		size += int64(letters[i].Size)
	}
	x.q.park(len(letters), size)
}

// hasUnrouted reports whether the queue has dead letters that all newer ones must wait for.
func (q *localQueue) hasUnrouted() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	x := q.waiting[0]
	return x != nil && x.unrouted
}

// retryLater puts unfinished dead letters on the queue's retry lists. It returns false if the queue
// was deleted. No queue may be locked.
func (q *localQueue) retryLater(t *batch, letters []deadLetter) bool {
	q.mu.Lock()
	if q.gone {
		q.mu.Unlock()
		return false
	}
	first := len(q.waiting) == 0 && len(letters[0].flights) == 0
	for i := range letters {
		d := &letters[i]
		q.noteSent(t, d)
		q.park(1, int64(d.Size))
		q.addWaiting(t, d)
	}
	q.mu.Unlock()
	if first && !q.b.node.Isolated() {
		q.b.log.Warn("dead letters wait for a retry: they are unroutable, or a target queue does not accept them",
			slog.String("vhost", q.vhost.name), slog.String("queue", q.name), slog.String("exchange", letters[0].from.exchange))
	}
	return true
}

// noteSent records in the store that a waiting dead letter may have reached some targets. If it is
// dead-lettered again after a restart, it then gets the redelivered flag; see sentBefore. REQUIRES mu.
func (q *localQueue) noteSent(t *batch, d *deadLetter) {
	if d.Persistent && (d.got > 0 || d.redelivered || len(d.flights) > 0 || slices.ContainsFunc(d.missing, func(l missingTarget) bool { return l.redelivered })) {
		t.marks = append(t.marks, deliveredMark{queue: q.core.ID(), upTo: d.Seq + 1})
	}
}

// addWaiting puts d on the list of each target that it missed, or else on the list of unrouted
// messages. The lists share its reference. REQUIRES mu.
func (q *localQueue) addWaiting(t *batch, d *deadLetter) {
	if len(d.missing) == 0 {
		x := q.waitingFor(t, 0, d)
		x.unrouted = x.unrouted || d.result == unrouted
		x.list = append(x.list, waitingLetter{Dead: d.Dead, reached: d.reached, redelivered: d.redelivered, flights: d.flights})
		return
	}
	l := waitingLetter{Dead: d.Dead}
	if n := len(d.missing); n > 1 {
		l.lists = &n
	}
	for _, lack := range d.missing {
		x := q.waitingFor(t, lack.queue, d)
		if k := len(x.list); k > 0 && *x.list[k-1].from == d.from {
			l.from = x.list[k-1].from
		} else if l.from == nil || *l.from != d.from {
			l.from = new(deadLetterTarget)
			*l.from = d.from
		}
		l.redelivered = lack.redelivered
		l.flights = slices.DeleteFunc(slices.Clone(d.flights), func(f flight) bool { return f.queue != lack.queue })
		x.list = append(x.list, l)
	}
}

// waitingFor returns the retry list for the target queue to, or for unrouted messages if to is 0, and
// creates it for d if needed. REQUIRES mu.
func (q *localQueue) waitingFor(t *batch, to uint64, d *deadLetter) *retryList {
	x := q.waiting[to]
	if x == nil {
		x = &retryList{q: q, to: to, pause: retryPause}
		if len(d.flights) > 0 {
			x.pause = flightPause
		}
		x.timer = timer.New(x.tick)
		if q.waiting == nil {
			q.waiting = map[uint64]*retryList{}
		}
		q.waiting[to] = x
		q.b.timers.Set(&x.timer, t.now+x.pause)
	}
	return x
}

// last counts the message's removal from one list, and reports whether that was its last.
func (l *waitingLetter) last() bool {
	if l.lists == nil {
		return true
	}
	*l.lists--
	return *l.lists == 0
}

// dropDeadLetters releases the waiting dead letters of a deleted queue. REQUIRES mu.
func (q *localQueue) dropDeadLetters(t *batch) {
	for _, x := range q.waiting {
		for i := range x.list {
			if !x.list[i].last() {
				continue
			}
			t.released = append(t.released, x.list[i].Pos)
			if q.delays == nil {
				q.b.stats.deadLettersWaiting.Add(-1)
			}
		}
		q.b.timers.Cancel(&x.timer)
	}
	q.waiting = nil
}

// tick retries windows of messages for as long as some succeed.
func (x *retryList) tick(t *batch) {
	if t.b.node.MustCatchUp() {
		t.b.timers.Set(&x.timer, t.now+retryPause)
		return
	}
	if !t.b.moves.Enter() {
		t.b.timers.Set(&x.timer, t.now+backup.GateRetry)
		return
	}
	defer t.b.moves.Leave(1)
	taken := 1
	for turn := 0; turn < retryTurns && taken > 0 && !x.inFlight(); turn++ {
		t.b.throttleMoves()
		window := x.window()
		if t.mustNotRead(window) {
			for i := range window {
				t.released = append(t.released, window[i].Pos)
			}
			t.b.withDisk(x.tick) // the timer is not set meanwhile
			return
		}
		t.offer(window)
		taken = x.conclude(t, window)
		t.publishDeadLetters()
	}
	x.q.mu.Lock()
	defer x.q.mu.Unlock()
	switch {
	case x.q.waiting[x.to] != x:
	case len(x.list[0].flights) > 0:
		t.b.timers.Set(&x.timer, t.now+flightPause)
	case taken > 0:
		t.b.timers.Set(&x.timer, t.now) // let other timers run, then continue
	default:
		t.b.timers.Set(&x.timer, t.now+x.pause)
	}
}

// inFlight reports whether the list's first message still waits for acks.
func (x *retryList) inFlight() bool {
	x.q.mu.Lock()
	defer x.q.mu.Unlock()
	return len(x.list) > 0 && inFlight(x.list[0].flights)
}

// window returns the next messages to retry, each with an extra reference. Unrouted ones use the
// queue's current dead-letter settings.
func (x *retryList) window() []deadLetter {
	x.q.mu.Lock()
	defer x.q.mu.Unlock()
	if x.q.waiting[x.to] != x {
		return nil
	}
	most := retryWindow
	if x.to != 0 {
		most = batchMessages
	}
	n := 0
	for left := x.q.b.moveStep(); n < min(len(x.list), most) && left > 0; n++ {
		left -= int(x.list[n].Size)
	}
	window := make([]deadLetter, n)
	for i := range window {
		l := &x.list[i]
		x.q.b.store.Retain(l.Pos, 1)
		window[i] = deadLetter{Dead: l.Dead, q: x.q, from: x.q.deadLetterTo, reached: l.reached, redelivered: l.redelivered, to: x.to, flights: l.flights}
		if l.from != nil {
			window[i].from = *l.from
		}
	}
	return window
}

// conclude removes from the list the messages of window that are finished or now wait for specific
// queues, and returns their number. It releases the window's references.
func (x *retryList) conclude(t *batch, window []deadLetter) (taken int) {
	for i := range window {
		t.released = append(t.released, window[i].Pos)
	}
	x.q.mu.Lock()
	defer x.q.mu.Unlock()
	if x.q.waiting[x.to] != x {
		return 0 // the queue and its dead letters were deleted in the meantime
	}
	var gone []store.Range
	left, news := 0, false
	for i := range window {
		d, l := &window[i], x.list[i]
		if !d.done() {
			x.q.noteSent(t, d)
		}
		switch {
		case d.done():
			if !l.last() {
				continue
			}
			gone = t.finishDeadLetter(d, gone)
			x.q.park(-1, -int64(d.Size))
		case x.to == 0 && len(d.missing) > 0:
			x.q.addWaiting(t, d)
		default:
			l.reached, l.redelivered = d.reached, d.redelivered || len(d.missing) > 0 && d.missing[0].redelivered
			l.flights = d.flights
			x.list[left] = l
			left++
			news = news || d.result == unrouted
		}
	}
	taken = len(window) - left
	copy(x.list[taken:], x.list[:left]) // close the gap before the untried messages
	clear(x.list[:taken])
	x.list = x.list[taken:]
	if len(gone) > 0 {
		x.q.forget(t, gone)
	}
	x.unrouted = news || x.unrouted && taken > 0
	x.adjustPause(taken > 0, t.diskFull)
	if len(x.list) == 0 {
		delete(x.q.waiting, x.to)
	}
	return taken
}

// adjustPause sets the pause after an attempt. A backlog that moves on a full disk waits for space after each
// segment, which the store frees within moments. REQUIRES q.mu.
func (x *retryList) adjustPause(progress, diskFull bool) {
	switch {
	case progress:
		x.pause = flightPause
	case diskFull || x.q.delays != nil:
		x.pause = min(2*x.pause, retryPause)
	default:
		x.pause = min(max(2*x.pause, retryPause), retryPauseMax)
	}
}

// DeadLettersWaiting returns the number of dead letters that are waiting for a target queue.
func (b *Broker) DeadLettersWaiting() int { return int(b.stats.deadLettersWaiting.Load()) }

// DeadLettersConfirmed returns the number of at-least-once dead letters that have arrived since the
// node started.
func (b *Broker) DeadLettersConfirmed() uint64 { return b.stats.deadLettersConfirmed.Load() }

// leaveInFlight keeps d for a retry, because the acks of f are late.
func (d *deadLetter) leaveInFlight(f flight) {
	d.flights = append(d.flights, f)
	d.missed(f.queue, false)
}

// land applies the outcomes of an earlier attempt's flights. It returns true if d must be published
// again, and otherwise sets its result.
func (d *deadLetter) land() (again bool) {
	flights := d.flights
	if len(flights) == 0 {
		return true
	}
	if d.result = offered; inFlight(flights) {
		d.missed(flights[0].queue, false)
		return false
	}
	d.flights, again = nil, d.to == 0 // routing tells whether other queues still lack it
	for _, f := range flights {
		accepted, known := f.outcome()
		if accepted {
			d.reached = append(slices.Clip(d.reached), f.queue)
		}
		d.redelivered, again = d.redelivered || !known, again || !known
	}
	return again
}
