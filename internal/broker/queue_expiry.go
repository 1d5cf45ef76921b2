package broker

import (
	"slices"
	"sync"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/stats/undelivered"
)

// A queue with x-expires is deleted when it has been unused for that long. The time starts again whenever the queue may have
// been out of its clients' reach: after a start, a takeover, a consumer's lost node, and a disruption (package peer).
//
// After a start with a wrong wall clock, the node's timers may be behind those that gave its messages their deadlines (package
// timebase). A delay queue would then expire before its jobs are due. So the time also counts from the arrival of the last
// inherited message. With right timers, that arrival is before the start or the takeover. Only if a policy has lowered the TTL
// since does the arrival seem later, and the queue then stays until its old jobs are due.

// expired collects the queues whose x-expires has passed, until they are deleted.
type expired struct {
	mu   sync.Mutex
	list []*localQueue // guarded by mu
}

// add schedules queues for deletion, together with any others that expire before it runs.
func (e *expired) add(b *Broker, queues []*localQueue) {
	if len(queues) == 0 {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.list) == 0 {
		b.workers.deletions.Add(b.deleteExpired)
	}
	e.list = append(e.list, queues...)
}

// deleteExpired deletes the expired queues that are still unused. It does not wait for the store: no
// client asked for this, and a queue that a crash brings back expires again.
func (b *Broker) deleteExpired(t *batch) {
	b.expired.mu.Lock()
	queues := b.expired.list
	b.expired.list = nil
	b.expired.mu.Unlock()
	if b.node.Isolated() { // nothing can commit, and the barriers would hold up this node's clients
		for _, q := range queues {
			q.revive(t.now)
		}
		return
	}
	for some := range slices.Chunk(queues, peer.CommandsPerProposal) {
		disrupted := int64(0)
		if last := b.node.LastDisruption(); !last.IsZero() {
			disrupted = b.clock() - time.Since(last).Milliseconds()
		}
		for _, q := range some {
			q.restartIdleTime(disrupted)
		}
		todo, unmet, again := b.proposeDeleteAll(some, t, condition{idle: true, reason: undelivered.QueueExpired})
		for _, q := range append(unmet, again...) {
			q.revive(t.now)
		}
		todo.lsn = 0
		b.finish(t, todo, nil)
	}
}

// revive lets a queue that was not deleted after all expire again later.
func (q *localQueue) revive(now int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.deleteScheduled = false
	if q.gone {
		return
	}
	if at := q.deadline(now); at != 0 {
		q.armed = max(at, now+deleteRetry)
		q.b.timers.Set(&q.timer, q.armed)
	}
}

// restartIdleTime makes x-expires count from the given time at the earliest, and not from before an inherited message has arrived.
func (q *localQueue) restartIdleTime(at int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.gone {
		q.core.Touch(max(at, q.core.IdleSince(), q.core.LastArrivalBefore(q.inheritedBefore)))
	}
}
