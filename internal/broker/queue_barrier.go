package broker

import (
	"time"

	"amqpd/internal/broker/clients/confirm"
)

// use is a set of queue operations that a barrier can block.
type use uint8

const (
	toPublish   use = 1 << iota // publish or requeue
	toSubscribe                 // add a consumer
	toTouch                     // basic.get or declare, which restart x-expires
	toForward                   // a forwarded publish, or one that a previous leader did not acknowledge
	toReattach                  // accept the claim of a previous leader's consumer
	toDeclare                   // a declare that is not passive, which promises that no earlier delete removes the queue
)

// barrier blocks some uses of a queue while a conditional delete or a change of leader is pending.
type barrier struct {
	forbids use
	decided chan struct{} // closed when the barrier is lifted
	since   time.Time
	passed  *confirm.Acks // guarded by the queue's mu: holds back the acks of the messages that have passed it, or nil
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

// lockToPublish is lockFor(t.use), with the exception of publishBarrier.
func (q *localQueue) lockToPublish(t *batch) {
	for {
		q.mu.Lock()
		await := q.publishBarrier(t)
		if await == nil {
			return
		}
		q.mu.Unlock()
		await()
	}
}

// publishBarrier returns nil if the batch may publish, and otherwise a wait for the barrier. Forwarded messages pass the barrier
// of a delete that stays undecided (forward_undecided.go). REQUIRES mu.
func (q *localQueue) publishBarrier(t *batch) (await func()) {
	seal := q.barrier
	if seal == nil || seal.forbids&t.use == 0 || q.b.node.Context().Err() != nil {
		return nil
	}
	var late <-chan time.Time
	handsOver := seal.forbids == ^use(0)
	if t.receiver != nil && !handsOver {
		left := forwardBarrierWait - time.Since(seal.since)
		if left <= 0 {
			return nil
		}
		late = time.After(left)
	}
	return func() {
		select {
		case <-seal.decided:
		case <-q.b.node.Context().Done():
		case <-late:
		}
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
	if q.deleting != 0 || q.undecided > 0 {
		forbids |= toDeclare
	}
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
		q.barrier.endPassed(!q.closed() && q.deleting == 0)
		q.barrier = nil
	}
	if forbids != 0 {
		q.barrier = &barrier{forbids: forbids, decided: make(chan struct{}), since: time.Now()}
	}
}
