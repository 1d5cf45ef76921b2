package broker

import (
	"amqpd/broker/internal/confirm"
	"amqpd/queue"
)

// purge drops the ready and waiting messages and returns their number once the removal is durable on this node.
// everywhere means that the in-sync replicas have it too, so that it holds under any later leader.
func (q *localQueue) purge(t *batch) (n int, everywhere bool) {
	q.lockFor(toTouch)
	q.listDue(toTouch, t.now)
	q.finishSteps(toTouch) // what has overflowed is dead-lettered, and what was requeued is purged
	pinned := q.leader
	if pinned != nil { // a handover would make both nodes release the rest at once, while they hold their definitions
		pinned.Pin()
	}
	n, changed := q.purgeLocked(t)
	t.tick() // or the replicas would seem slow by the time of the steps
	everywhere = !q.moved
	w := &replicaWait{acks: confirm.NewAcks(q)}
	waits := q.leader != nil && q.leader.AwaitChanges(t.now, w)
	if q.leader != nil {
		if pinned == q.leader {
			pinned.Unpin(t.now, &t.leaderFx)
		}
		t.perform(q)
	}
	q.mu.Unlock()
	if waits {
		q.b.mirrors.flush()
	}
	if changed && q.durable {
		q.b.awaitDurable(q.b.store.End())
	}
	if waits {
		everywhere = q.b.awaitAcks(w.acks, nil)
	}
	return n, everywhere
}

// purgeLocked takes all steps of a purge. REQUIRES mu, which it releases between them.
func (q *localQueue) purgeLocked(t *batch) (n int, changed bool) {
	if q.closed() {
		return 0, false
	}
	n = q.core.Purge(t.now, &t.fx) + q.purgeRepairs(t)
	changed = n > 0 || len(t.fx.Settled) > 0 || q.core.Purging() // it may have had only keys to forget
	t.perform(q)
	q.stepWhile(toTouch, (*queue.Queue).Purging)
	return n, changed
}
