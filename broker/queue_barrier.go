package broker

import (
	"time"

	"amqpd/broker/internal/fate"
)

// use is a set of queue operations that a barrier can block.
type use uint8

const (
	toPublish   use = 1 << iota // publish or requeue
	toSubscribe                 // add a consumer
	toTouch                     // basic.get or declare, which restart x-expires
	toForward                   // a forwarded publish, or one that a previous leader did not acknowledge
	toReattach                  // accept the claim of a previous leader's consumer
)

// barrier blocks some uses of a queue while a conditional delete or a change of leader is pending.
type barrier struct {
	forbids use
	decided chan struct{} // closed when the barrier is lifted
	since   time.Time
}

// lockFor locks the queue once no barrier blocks u. It stops waiting when the broker stops, because a
// cluster without a majority may never decide. The caller must hold no other lock.
func (q *localQueue) lockFor(u use) {
	q.mu.Lock()
	for q.barrier != nil && q.barrier.forbids&u != 0 && q.b.node.Context().Err() == nil {
		seal := q.barrier
		q.mu.Unlock()
		seal.wait(q.b)
		q.mu.Lock()
	}
}

// forwardBarrierWait is the age up to which the barrier of a delete makes forwarded messages wait.
const forwardBarrierWait = 400 * time.Millisecond

// lockToPublish is lockFor(t.use). It returns false, without the lock, if the wait of publishBarrier does.
func (q *localQueue) lockToPublish(t *batch) bool {
	for {
		q.mu.Lock()
		await := q.publishBarrier(t)
		if await == nil {
			return true
		}
		q.mu.Unlock()
		if !await() {
			return false
		}
	}
}

// publishBarrier returns nil if the batch may publish, and otherwise a wait for the barrier. One goroutine publishes the
// forwarded messages for all queues, so for those the wait returns false if a delete stays undecided. REQUIRES mu.
func (q *localQueue) publishBarrier(t *batch) (await func() bool) {
	seal := q.barrier
	if seal == nil || seal.forbids&t.use == 0 || q.b.node.Context().Err() != nil {
		return nil
	}
	var late <-chan time.Time
	if q.deleting&t.use == toForward {
		late = time.After(forwardBarrierWait - time.Since(seal.since))
	}
	return func() bool {
		select {
		case <-seal.decided:
		case <-q.b.node.Context().Done():
		case <-late:
			return false
		}
		return true
	}
}

// refuseChain nacks the chain of messages that starts at link first, in such a way that the source of a dead letter retries.
func (t *batch) refuseChain(first int32) {
	for i := first; i >= 0; i = t.links[i].next {
		m := &t.msgs[t.links[i].msg]
		m.routed, m.refused, m.nodeDown = true, true, true
		t.b.stats.drops.Add(fate.DeletePending, oneIf(!m.verbatim))
	}
}

// wait blocks until the barrier is lifted or the broker stops.
func (s *barrier) wait(b *Broker) {
	select {
	case <-s.decided:
	case <-b.node.Context().Done():
	}
}

// updateBarrier sets the barrier from the queue's state. It blocks the uses that a pending delete
// forbids, publishes while older ones are still being forwarded, new consumers until the old ones have
// reattached, and everything during a handover. REQUIRES mu.
func (q *localQueue) updateBarrier() {
	forbids := q.deleting
	q.keptEmpty.Store(forbids&toPublish != 0)
	if q.awaitsForwarded {
		forbids |= toPublish
	}
	if !q.gone && q.core.Suspended() {
		forbids |= toSubscribe | toTouch
	}
	if q.leader != nil && q.leader.Closed() {
		forbids = ^use(0)
	}
	switch {
	case q.gone:
		forbids = 0
	case q.barrier == nil && forbids == 0, q.barrier != nil && q.barrier.forbids == forbids:
		return
	}
	if q.barrier != nil {
		close(q.barrier.decided)
		q.barrier = nil
	}
	if forbids != 0 {
		q.barrier = &barrier{forbids: forbids, decided: make(chan struct{}), since: time.Now()}
	}
}
