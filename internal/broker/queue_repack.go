package broker

import (
	"time"

	"amqpd/internal/plumbing/budget"
	"amqpd/internal/plumbing/tick"
	"amqpd/store"
)

const (
	// repackFrom is the garbage in the spill file, in bytes, that is never worth repacking.
	repackFrom = 8 << 20
	// repackStep is the number of entries that are examined under one hold of a queue's lock.
	repackStep = 4096
	// One pass copies at most repackBytes, or 1/repackShare of the memory limit.
	repackBytes = 256 << 20
	repackShare = 8
)

// watchSpill repacks the queues' transient messages when the spill file has much more than they need
// (store/repack.go).
func (b *Broker) watchSpill() {
	var kept int64 // what the last pass could not free: headers, and unacknowledged messages
	for pause := time.Second; ; {
		select {
		case <-time.After(pause):
		case <-b.life.done:
			return
		}
		if b.store.Spilled() < repackFrom {
			kept, pause = 0, tick.Until(time.Second)
			continue
		}
		began := time.Now()
		queues, live := b.transientQueues()
		excess := b.store.Spilled() - live
		kept = max(min(kept, excess), 0)
		if excess-kept > repackFrom+(live+kept)/2 && !b.repack(queues) {
			kept = min(excess, b.store.Spilled()-live)
		}
		pause = min(max(4*time.Since(began), time.Second/4), 2*time.Second)
	}
}

// transientQueues returns the local queues that have transient messages, and the size of those bodies.
func (b *Broker) transientQueues() (queues []*localQueue, bytes int64) {
	for d := range b.state.View().QueuesByID() {
		r := b.queueByID(d.ID)
		if r == nil {
			continue
		}
		if q := r.here(); q != nil {
			if n, some := q.transientBytes(); some {
				queues, bytes = append(queues, q), bytes+n
			}
		}
	}
	return queues, bytes
}

func (q *localQueue) transientBytes() (bytes int64, some bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone || q.core.Unlogged() == 0 {
		return 0, false
	}
	s := q.core.Stats()
	return s.ReadyBytes + s.UnackedBytes + s.WaitingBytes - s.PersistentBytes, true
}

// repack runs one pass, and reports whether it has left work.
func (b *Broker) repack(queues []*localQueue) (more bool) {
	r := b.store.NewRepacker(budget.Fit(repackBytes, repackShare))
	for _, q := range queues {
		q.eachTransient(func(e store.Entry) { r.Count(e.Pos, e.Size) }, func() {})
	}
	var sparse []store.Entry
	for _, q := range queues {
		q.eachTransient(func(e store.Entry) {
			if r.Sparse(e.Pos) {
				b.store.Retain(e.Pos, 1)
				sparse = append(sparse, e)
			}
		}, func() {
			for _, e := range sparse {
				if to := r.Copy(e.Pos, e.Size); to != 0 {
					b.store.Release(q.relocateMessage(e, to))
				}
				b.store.Release(e.Pos)
			}
			sparse = sparse[:0]
		})
	}
	return r.Done()
}

// eachTransient calls locked with the transient messages that q has now, and unlocked after each repackStep entries.
func (q *localQueue) eachTransient(locked func(store.Entry), unlocked func()) {
	var from, end uint64
	for n := repackStep; n == repackStep && q.b.node.Context().Err() == nil; unlocked() {
		n = 0
		q.mu.Lock()
		if !q.gone {
			if end == 0 {
				end = q.core.NextSeq()
			}
			for e, ready := range q.core.Browse(from) {
				if e.Seq >= end || n == repackStep {
					break
				}
				if waits, _ := q.core.Waits(e.Seq); e.Pos.Transient() && (ready || waits) {
					locked(e)
				}
				from, n = e.Seq+1, n+1
			}
		}
		q.mu.Unlock()
	}
}

// relocateMessage points an entry at a copy of its message, and returns the position whose reference is left over.
func (q *localQueue) relocateMessage(e store.Entry, to store.Pos) store.Pos {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.gone && q.core.Relocate(e.Seq, e.Pos, to) {
		return e.Pos
	}
	return to
}
