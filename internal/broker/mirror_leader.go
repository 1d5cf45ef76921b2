package broker

import (
	"time"

	"amqpd/internal/broker/clients/confirm"
	"amqpd/mirror"
	"amqpd/queue"
)

// A replicated queue has a mirror.Leader, which tracks the progress of each replica and the waiters
// for it. batch.perform reports each operation to the leader and carries out its effects. Confirms
// wait for replicas in the same way as for the store:
//
//	batch.perform ─► store ─► Leader.Performed ─► Sender ═══► replica
//	confirmRun.remote ◄─ replicaWait ◄─ batch.finish ◄─ Leader.Synced ◄═══┘

// replicaWait is a waiter for a queue's replicas: the publishes of one batch, or a blocked goroutine.
type replicaWait struct {
	acks *confirm.Acks
	msgs []ackRange // messages to nack if the wait fails
}

// refuse fails the wait with an unknown outcome, because the leader changed or too many replicas are
// down.
func (w *replicaWait) refuse() {
	for _, m := range w.msgs {
		m.giveUp()
	}
	w.acks.Unknown.Store(true)
}

// awaitReplicas makes the confirms for the messages just published to q wait for its replicas.
// REQUIRES q.mu.
func (t *batch) awaitReplicas(q *localQueue, first int32) {
	if t.receiver != nil {
		t.receiver.awaitReplicas(q, first)
		return
	}
	w := &replicaWait{acks: confirm.NewAcks(q)}
	if !q.leader.AwaitPublished(t.now, w) {
		return
	}
	for i := first; i >= 0; i = t.links[i].next {
		n := uint64(t.links[i].msg)
		m := &t.msgs[n]
		m.remote = w.acks.PrependTo(m.remote)
		tag, ch := n, m.ch
		if m.tag != 0 {
			tag, w.acks.Waiter = m.tag, ch.c
		} else {
			ch = nil
		}
		if k := len(w.msgs) - 1; k >= 0 && w.msgs[k].ch == ch && w.msgs[k].to+1 == tag {
			w.msgs[k].to = tag
			continue
		}
		w.msgs = append(w.msgs, ackRange{from: tag, to: tag, ch: ch, tag: tag, acks: w.acks})
	}
	q.armLeader(t.now)
}

// publishLate publishes a message that was batched as transient, but has a key or a queue that has just
// got replicas. It stores its own durable copy. REQUIRES q.mu.
func (q *localQueue) publishLate(t *batch, m *batchMessage) {
	own := *m
	own.durable, own.pos, own.spare, own.shared = true, 0, false, false
	q.publishOne(t, &own)
	m.refused, m.logged = own.refused, own.logged
	if own.spare {
		t.b.store.Release(own.pos)
	}
}

// replicate reports the effects of an operation to q's leader, and repeats while that causes further
// effects. REQUIRES q.mu.
func (t *batch) replicate(q *localQueue) {
	for {
		q.leader.Performed(t.now, &t.fx, &t.leaderFx)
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

// enactLeader carries out the effects of q's leader, as enact does for the queue. REQUIRES q.mu.
func (t *batch) enactLeader(q *localQueue) {
	fx := &t.leaderFx
	for _, w := range fx.Done {
		t.acked = append(t.acked, w.(*replicaWait).acks)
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
	q.updateBarrier()
}

// withLeader calls f with q's leader and carries out the effects.
func (q *localQueue) withLeader(f func(now int64, l *mirror.Leader, fx *mirror.Effects)) (led bool) {
	t := q.b.acquire()
	defer q.b.release(t)
	q.b.mirrors.speeds.Disk(t.now, q.b.store)
	q.mu.Lock()
	if q.leader == nil && !q.gone {
		q.startLeader(t)
	}
	if led = q.leader != nil; led { // otherwise the queue is gone
		f(t.now, q.leader, &t.leaderFx)
		t.enactLeader(q)
		q.leader.Apply(t.now, &t.fx)
		t.perform(q)
	}
	q.mu.Unlock()
	return led
}

// armLeader sets the timer for the leader's next deadline. REQUIRES q.mu.
func (q *localQueue) armLeader(now int64) {
	at := q.leader.Deadline()
	if at == 0 || q.leaderArmed != 0 && q.leaderArmed <= at {
		return
	}
	q.leaderArmed = max(at, now)
	q.b.mirrors.timers.Set(&q.leaderTimer, q.leaderArmed)
}

// tickLeader is the function of the leader's timer.
func (q *localQueue) tickLeader(*batch) {
	q.mu.Lock()
	q.leaderArmed = 0
	q.mu.Unlock()
	q.withLeader(func(now int64, l *mirror.Leader, fx *mirror.Effects) {
		l.Tick(now, fx)
		giveUp(l.Overdue(now-remoteTimeout.Milliseconds()), fx)
	})
}

// giveUp fails the given waits for replicas.
func giveUp(waits []mirror.Waiter, fx *mirror.Effects) {
	for _, w := range waits {
		w.(*replicaWait).refuse()
	}
	fx.Done = append(fx.Done, waits...)
}

// awaitChanges waits until the replicas have all settlements so far. It returns false on a timeout or
// a change of leader.
func (q *localQueue) awaitChanges(t *batch) bool {
	return q.awaitFollowers(t, (*mirror.Leader).AwaitChanges)
}

// awaitFollowers is awaitChanges for the wait that begin starts.
func (q *localQueue) awaitFollowers(t *batch, begin func(*mirror.Leader, int64, mirror.Waiter) bool) bool {
	w := q.beginWait(t, begin)
	if w == nil {
		return true
	}
	t.b.mirrors.flush()
	return t.b.awaitAcks(w.acks, nil)
}

// beginWait returns the wait that begin starts, or nil if none is needed. The caller must then call mirrors.flush.
func (q *localQueue) beginWait(t *batch, begin func(*mirror.Leader, int64, mirror.Waiter) bool) *replicaWait {
	w := &replicaWait{acks: confirm.NewAcks(q)}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.leader == nil || q.gone || !begin(q.leader, t.now, w) {
		return nil
	}
	q.armLeader(t.now)
	return w
}

// horizonTimeout limits one wait for the replicas to learn that messages are leaving the queue.
const horizonTimeout = time.Second

// awaitHorizon unlocks mu and waits up to horizonTimeout for the replicas to receive the leader's
// delivery horizon. REQUIRES mu and a leader.
func (q *localQueue) awaitHorizon(t *batch) { q.awaitBriefly(t, (*mirror.Leader).AwaitChanges) }

// awaitBriefly is awaitHorizon for any wait of the leader.
func (q *localQueue) awaitBriefly(t *batch, await func(*mirror.Leader, int64, mirror.Waiter) bool) {
	w := &replicaWait{acks: confirm.NewAcks(q)}
	waits := await(q.leader, t.now, w)
	q.armLeader(t.now)
	q.mu.Unlock()
	if !waits {
		return
	}
	t.b.mirrors.flush()
	late := time.NewTimer(horizonTimeout)
	defer late.Stop()
	select {
	case <-w.acks.Done:
	case <-late.C:
	case <-q.b.node.Context().Done():
	}
}

// announceDeparture waits until the replicas know that entries up to last may reach other queues, so
// that a later leader flags them if it sends them again. If it returns false, the replicas may not
// know, and the caller must flag the messages now.
func (q *localQueue) announceDeparture(t *batch, last uint64) (known bool) {
	if !q.replicated.Load() {
		return true
	}
	q.mu.Lock()
	if q.leader != nil && !q.leader.Known(last) && q.leader.Ceiling() != queue.NoCeiling {
		q.awaitHorizon(t)
		q.mu.Lock()
	}
	known = !q.moved && (q.leader == nil || q.leader.Known(last))
	q.mu.Unlock()
	return known && !t.b.node.Isolated()
}

// getHeld takes a message for basic.get when the ready messages are beyond the delivery horizon that
// the replicas know. REQUIRES q.mu, which it releases while it waits.
func (q *localQueue) getHeld(t *batch, noAck bool) (d queue.Delivery, ok bool) {
	for q.leader != nil && q.core.Held() && q.b.node.Context().Err() == nil {
		q.leader.Get(t.now, &t.leaderFx)
		t.perform(q)
		q.awaitHorizon(t)
		q.lockFor(toTouch) // nothing is delivered during a handover
		t.tick()
		if q.gone {
			return d, false
		}
		if d, ok = q.getHead(t, noAck); ok || q.gone {
			return d, ok
		}
	}
	return d, false
}
