package broker

import (
	"math"
	"runtime"
	"slices"

	"amqpd/internal/broker/backup"
	"amqpd/internal/broker/timer"
	"amqpd/queue"
	"amqpd/store"
)

// One batch at a time sends the dead letters of a queue, which keeps them in order. A client's reader sends as many as its
// client has caused, if the queue has no other sender. That saves a switch of goroutines, and slows the client to the speed of
// the targets. All other dead letters, and all retries, are left to a worker, because sending may wait for a disk or a node.

// letterDuty is a number of dead letters that a client has caused in one queue, and that its batch has yet to send.
type letterDuty struct {
	q          *localQueue
	letters    int
	rejectedTo int64 // Queue.EverOwed after the client's last rejection, or 0
}

// takeDuty makes a client's batch responsible for the dead letters that the client has caused in this step, and reports
// whether there are any. A client that only happens to meet a backlog has not caused it. REQUIRES q.mu.
func (t *batch) takeDuty(q *localQueue) bool {
	died := &t.fx.Died
	expired, rejected := died.ByReason[queue.Expired], died.ByReason[queue.Rejected]
	caused := died.All - expired + min(expired, t.fx.Offered())
	if q.core.Unfinished() {
		caused = rejected
	}
	if caused == 0 || (t.owner == nil && t.receiver == nil) {
		return false
	}
	if n := len(t.duties); n == 0 || t.duties[n-1].q != q {
		t.duties = append(t.duties, letterDuty{q: q})
	}
	duty := &t.duties[len(t.duties)-1]
	duty.letters += caused
	t.dutyLetters += caused
	if rejected > 0 {
		duty.rejectedTo = q.core.EverOwed()
	}
	return true
}

// publishDeadLetters carries out the batch's duties, and those that result from them. No queue may be locked.
func (t *batch) publishDeadLetters() {
	for len(t.duties) > 0 {
		duties := t.duties
		t.duties, t.dutyLetters = nil, 0
		for rest := duties; len(rest) > 0 && t.b.moves.Enter(); {
			rest = t.sendDuties(rest)
			t.b.moves.Leave()
			if len(rest) > 0 {
				t.b.throttleMoves()
				t.tick()
			}
		}
		for _, duty := range duties {
			duty.q.endSending(t)
		}
		for _, duty := range duties {
			if duty.letters > 0 {
				t.keepPace(duty)
			}
		}
	}
}

// sendDuties sends one window, which several queues may share, and returns the duties that may have more. If the
// budget has no room for a queue's dead letters, a worker sends them, because a reader must not wait for other queues.
func (t *batch) sendDuties(duties []letterDuty) (rest []letterDuty) {
	var window []deadLetter
	claimed := 0
	for len(duties) > 0 && len(window) < queue.StepEntries()/2 {
		duty, before := &duties[0], len(window)
		q := duty.q
		q.mu.Lock()
		if !q.letters.scheduled && (q.letters.sender == nil || q.letters.sender == t) {
			q.letters.sender = t
			if t.letterClaim().TryGrow(claimed + q.owedBytes()) {
				window = q.appendWindow(t, window, duty.letters, t.mayReadLetter)
			}
		}
		q.mu.Unlock()
		claimed += bodyBytes(window[before:])
		duty.letters -= len(window) - before
		if duty.letters == 0 || len(window) == before {
			duties = duties[1:]
		}
	}
	t.publishWindow(window)
	return duties
}

// mayReadLetter reports whether a batch with duties may read a dead letter. A client waits for the disk only for what it has
// rejected or pushed out. A connection between nodes serves many clients, and never does.
func (t *batch) mayReadLetter(pos store.Pos, why queue.Reason) bool {
	return (t.owner != nil && why != queue.Expired) || t.b.store.Resident(pos)
}

// owedBytes returns the total body size of the owed dead letters, or 0 if the queue is gone. REQUIRES mu.
func (q *localQueue) owedBytes() int {
	if q.gone {
		return 0
	}
	_, size := q.core.Owed()
	return int(min(size, math.MaxInt32))
}

// maySend reports whether the oldest owed dead letter can be sent now. REQUIRES mu.
func (q *localQueue) maySend() bool {
	return !q.gone && q.core.MaySendOwed() && !q.core.Suspended() && q.letters.nextTarget().on && !q.isHeld()
}

// appendWindow appends up to most owed dead letters, each with a reference of its own. It stops at the first that mayRead,
// unless nil, refuses. REQUIRES mu, and that t is the sender.
func (q *localQueue) appendWindow(t *batch, window []deadLetter, most int, mayRead func(store.Pos, queue.Reason) bool) []deadLetter {
	if !q.maySend() {
		return window
	}
	from, former := q.letters.nextTarget(), q.letters.former
	if former != nil {
		most = min(most, former.letters)
	}
	q.core.SendOwed(func(pos store.Pos, why queue.Reason) bool {
		return len(t.fx.DeadLetter) < most && (mayRead == nil || mayRead(pos, why))
	}, &t.fx)
	window = slices.Grow(window, len(t.fx.DeadLetter))
	for _, d := range t.fx.DeadLetter {
		q.b.store.Retain(d.Pos, 1)
		window = append(window, deadLetter{Dead: d, q: q, from: from, redelivered: q.mayRepeat(&d)})
	}
	if former != nil {
		former.letters -= len(t.fx.DeadLetter)
		if former.letters == 0 {
			q.letters.former = former.next
		}
	}
	t.perform(q) // tells the replicas that these messages may reach other queues
	return window
}

// endSending ends the turn of t, if t is the sender, and leaves what remains to a worker.
func (q *localQueue) endSending(t *batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.letters.sender == t {
		q.letters.sender = nil
	}
	q.wakeSender()
}

// wakeSender schedules a worker, if the queue has something to send and no sender. A queue that is waiting for a worker
// already changes its line if its situation has changed. REQUIRES mu.
func (q *localQueue) wakeSender() {
	s, workers := &q.letters, &q.b.workers.letters
	switch {
	case s.sender != nil || q.gone:
	case s.scheduled:
		if line := q.letterLine(); line != s.line {
			s.line = line
			workers.Move(s.task, int(line))
		}
	case q.maySend() || len(q.dueRetries()) > 0:
		if s.task == nil {
			s.task = workers.NewTask(q.sendInBackground)
		}
		s.line = q.letterLine()
		s.scheduled = workers.Add(s.task, int(s.line))
	default:
		s.task, s.reconfigured = nil, false
	}
}

// reschedule asks for a worker again, after a backup has postponed the queue's turn.
func (q *localQueue) reschedule(*batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.letters.scheduled = false
	q.wakeSender()
}

// sendInBackground is one turn of a worker: the retries that are due, and then one window. A backup postpones it.
func (q *localQueue) sendInBackground(t *batch) {
	b := q.b
	b.throttleMoves()
	t.tick()
	if !b.moves.Enter() {
		b.timers.Set(new(timer.New(q.reschedule)), t.now+backup.GateRetry)
		return
	}
	q.mu.Lock()
	q.letters.sender, q.letters.scheduled = t, false
	due := q.dueRetries()
	q.mu.Unlock()
	for _, x := range due {
		x.retry(t)
	}
	q.mu.Lock()
	window := q.appendWindow(t, nil, math.MaxInt, nil)
	q.mu.Unlock()
	t.publishWindow(window)
	b.moves.Leave()
	q.endSending(t)
	t.end()
	runtime.Gosched()
}

// keepPace slows a client that has left dead letters to another sender. Without a backlog, its rejections have their first
// attempt before its next method. With one, clients may add half as many dead letters as are sent, so that the backlog ends.
func (t *batch) keepPace(duty letterDuty) {
	q, slack := duty.q, 2*queue.StepEntries()
	t.flushDirty()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.letters.debt += duty.letters
	q.awaitSender(func() bool {
		untried := q.untriedLetters()
		q.letters.debt = min(q.letters.debt, untried)
		ahead := duty.rejectedTo - (q.core.EverOwed() - int64(untried)) // of the client's last rejection, including that
		rejecting := ahead > 0 && ahead <= int64(duty.letters+slack)
		return (rejecting || q.letters.debt > slack) && q.b.moves.IsOpen() && !q.core.Suspended() && !q.b.life.held.halting.Load()
	})
}
