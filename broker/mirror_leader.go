package broker

import (
	"time"

	"amqpd/mirror"
	"amqpd/queue"
)

// A queue with copies on other nodes has a mirror.Leader beside it, which knows how far each copy
// is, and who waits for that. batch.perform tells it what was done, and does what it
// asks for. Answers to clients wait for the copies as they wait for the log:
//
//	batch.perform ─► log ─► Leader.Performed ─► Sender ═══► copy
//	confirmRun.remote ◄─ copyWait ◄─ batch.finish ◄─ Leader.Synced ◄═══┘

// copyWait is somebody who waits for the copies of a queue: a batch with what it has published
// there, or a goroutine that blocks.
type copyWait struct {
	answers *remoteAcks
	msgs    []awaited // what is refused if nobody will ever know
}

// refuse answers that nobody knows: another node leads the queue now, or too many are away.
func (w *copyWait) refuse() {
	for _, m := range w.msgs {
		m.giveUp()
	}
	w.answers.absent.Store(true)
}

// awaitCopies has the confirms of what was just published to q wait for its copies. REQUIRES q.mu.
func (t *batch) awaitCopies(q *localQueue, first int32) {
	if t.intake != nil {
		t.intake.awaitCopies(q, first)
		return
	}
	w := &copyWait{answers: t.answersOf()}
	if !q.leader.AwaitPublished(t.now, w) {
		return
	}
	w.answers.left.Add(1)
	for i := first; i >= 0; i = t.links[i].next {
		n := uint64(t.links[i].msg)
		m := &t.msgs[n]
		m.remote = w.answers
		tag, ch := n, m.ch
		if m.tag != 0 {
			tag, w.answers.c = m.tag, ch.c
		} else {
			ch = nil
		}
		if k := len(w.msgs) - 1; k >= 0 && w.msgs[k].ch == ch && w.msgs[k].to+1 == tag {
			w.msgs[k].to = tag
			continue
		}
		w.msgs = append(w.msgs, awaited{from: tag, to: tag, ch: ch, tag: tag, answers: w.answers})
	}
	q.armLeader(t.now)
}

// publishLate publishes a message that was taken for one that need not go to the log: the queue got
// copies a moment ago. REQUIRES q.mu.
func (q *localQueue) publishLate(t *batch, m *batchMessage) {
	own := *m
	own.durable, own.pos, own.spare, own.shared = true, 0, false, false
	q.publishOne(t, &own)
	m.refused, m.logged = own.refused, own.logged
	if own.spare {
		t.b.store.Release(own.pos)
	}
}

// replicate tells the leader of q what was done, and goes on as long as that lets more happen.
// REQUIRES q.mu.
func (t *batch) replicate(q *localQueue) {
	for {
		q.leader.Performed(t.now, &t.fx, &t.told)
		t.fx.Reset()
		t.enactLeader(q)
		q.leader.Apply(t.now, &t.fx)
		if t.fx.Empty() {
			break
		}
		t.enact(q)
	}
	q.armLeader(t.now)
}

// enactLeader does what the leader of q asks for, as enact does for the queue. REQUIRES q.mu.
func (t *batch) enactLeader(q *localQueue) {
	fx := &t.told
	for _, w := range fx.Done {
		t.answered = append(t.answered, w.(*copyWait).answers)
	}
	if fx.Horizon != 0 {
		t.marks = append(t.marks, deliveredMark{queue: q.core.ID(), upTo: fx.Horizon})
	}
	for node := range (fx.Wake | fx.Urgent).All() {
		if s := t.b.mirrors.senders[node].Load(); s != nil {
			s.Wake(q.id, fx)
		}
	}
	if len(fx.InSync)+len(fx.Moves) > 0 {
		t.b.mirrors.ask(fx)
	}
	fx.Reset()
	q.shut()
}

// withLeader calls f with the leader of q, and does what follows. Dead letters that come of it
// are published by another goroutine, because copies may wait for this one.
func (q *localQueue) withLeader(f func(now int64, l *mirror.Leader, fx *mirror.Effects)) (led bool) {
	t := q.b.borrow()
	defer q.b.giveBack(t)
	q.mu.Lock()
	if q.leader == nil && !q.gone {
		q.startLeader(t)
	}
	if led = q.leader != nil; led { // else it is deleted
		f(t.now, q.leader, &t.told)
		t.enactLeader(q)
		q.leader.Apply(t.now, &t.fx)
		t.perform(q)
	}
	q.mu.Unlock()
	q.b.postponed.take(t)
	return led
}

// armLeader sets the timer for what the leader has to do at some time. REQUIRES q.mu.
func (q *localQueue) armLeader(now int64) {
	at := q.leader.Deadline()
	if at == 0 || q.leaderArmed != 0 && q.leaderArmed <= at {
		return
	}
	q.leaderArmed = max(at, now)
	q.b.mirrors.timers.set(&q.leaderTimer, q.leaderArmed)
}

// tickLeader runs at the time that armLeader has set.
func (q *localQueue) tickLeader(*batch) {
	q.mu.Lock()
	q.leaderArmed = 0
	q.mu.Unlock()
	q.withLeader(func(now int64, l *mirror.Leader, fx *mirror.Effects) {
		l.Tick(now, fx)
		giveUp(l.Overdue(now-forwardPatience.Milliseconds()), fx)
	})
}

// giveUp ends waits for copies with a refusal.
func giveUp(waits []mirror.Waiter, fx *mirror.Effects) {
	for _, w := range waits {
		w.(*copyWait).refuse()
	}
	fx.Done = append(fx.Done, waits...)
}

// awaitChanges returns when the copies know what is settled by now, or false if nobody will ever know or it
// takes too long.
func (q *localQueue) awaitChanges(t *batch) bool {
	w := &copyWait{answers: newRemoteAcks()}
	q.mu.Lock()
	waits := q.leader != nil && !q.gone && q.leader.AwaitChanges(t.now, w)
	if waits {
		t.b.mirrors.hurry()
		q.armLeader(t.now)
	}
	q.mu.Unlock()
	return !waits || t.b.awaitAnswers(w.answers)
}

// horizonPatience is how long it is waited at a time until the copies know that messages leave the queue.
const horizonPatience = time.Second

// awaitHorizon gives mu back, and waits a little for the copies to know what the leader has announced.
// REQUIRES mu and a leader.
func (q *localQueue) awaitHorizon(t *batch) {
	w := &copyWait{answers: newRemoteAcks()}
	waits := q.leader.AwaitChanges(t.now, w)
	q.armLeader(t.now)
	q.mu.Unlock()
	if !waits {
		return
	}
	t.b.mirrors.hurry()
	late := time.NewTimer(horizonPatience)
	defer late.Stop()
	select {
	case <-w.answers.done:
	case <-late.C:
	case <-q.b.ending.Done():
	}
}

// departs returns when the copies know that entries up to a number may be in other queues: whoever leads
// next marks them when they go there again. false: they may not know it, and so these are to be marked now.
func (q *localQueue) departs(t *batch, last uint64) (known bool) {
	if last == 0 || !q.copied.Load() { // 0: it was refused, and no copy has it
		return true
	}
	q.mu.Lock()
	if q.leader != nil && !q.leader.Known(last) && q.leader.Ceiling() != queue.NoCeiling {
		q.awaitHorizon(t)
		q.mu.Lock()
	}
	known = !q.moved && (q.leader == nil || q.leader.Known(last))
	q.mu.Unlock()
	return known && !t.b.isolated()
}

// getHeld takes one message for basic.get from a queue that has some, which the copies have
// to know of first. REQUIRES q.mu, which is given back meanwhile.
func (q *localQueue) getHeld(t *batch, noAck bool) (d queue.Delivery, ok bool) {
	for q.leader != nil && q.core.Held() && q.b.ending.Err() == nil {
		q.leader.Get(t.now, &t.told)
		t.perform(q)
		q.awaitHorizon(t)
		q.lockFor(toTouch) // nothing is delivered while the lead moves
		t.tick()
		if q.gone {
			return d, false
		}
		if d, ok = q.core.Get(t.now, noAck, &t.fx); ok {
			return d, true
		}
	}
	return d, false
}
