package broker

import (
	"log/slog"

	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
)

// A retired queue (queue_end.go) keeps its ID, replicas and policies. queueRef.name stays the declared name, which x-death and
// policies need, and queueRef.removed is set.

// retiredPause is the time between two checks of a retired queue, in milliseconds.
const retiredPause = 1000

// owes reports whether deleting the queue, for the given cause, would lose a message that belongs in another. REQUIRES mu.
func (q *localQueue) owes(now int64, why undelivered.Cause) bool {
	return q.hasLetters() || q.core.HasDue(now) || q.core.HasReadyBefore(q.unnotedBefore(why))
}

// mayOwe reports whether a node must retire the queue, if it ends it without asking the leader.
func (r *queueRef) mayOwe() bool {
	s, _ := r.settings()
	return s.DeadLetter && !r.vhost.b.isLost(r)
}

// retireQueue lists a queue under its retired definition, and leaves its messages and consumers to todo. REQUIRES
// definitions.
func (v *vhost) retireQueue(d *meta.Queue, todo *followUp) {
	r := v.queue(d.DeclaredName())
	if r == nil {
		return
	}
	r.def.Store(d)
	v.mu.Lock()
	delete(v.queues, r.name)
	v.queues[d.Name] = r
	v.mu.Unlock()
	r.removed.Store(true)
	v.epoch.Add(1)
	q := r.here()
	if q == nil {
		return
	}
	if q.exclusive != nil {
		delete(q.exclusive.exclusive.queues, q)
	}
	q.mu.Lock()
	q.retired, q.uncounted = true, true
	if q.deleting == 0 { // an unconditional delete lets its dead letters pass the quota
		q.ignoresQuota.Store(true)
	}
	q.cancelDelete()
	q.mu.Unlock()
	todo.retired = append(todo.retired, q)
}

// retireInMemory retires a non-durable queue with dead letters that the cluster has deleted because it took this node for
// down. It returns false for any other queue. REQUIRES definitions.
func (q *localQueue) retireInMemory() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.endReason != undelivered.NodeExpired || q.leader != nil || q.delays != nil || !q.hasLetters() {
		return false
	}
	q.retired, q.uncounted, q.undefined = true, true, true
	q.ignoresQuota.Store(true)
	q.cancelDelete()
	return true
}

// retire is remove for a queue that has just been retired.
func (q *localQueue) retire(t *batch) (ready int, consumers []*consumer) {
	q.configure(t)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return 0, nil
	}
	q.b.log.Info("a deleted queue stays under another name until its dead letters have arrived",
		slog.String("vhost", q.vhost.name), slog.String("queue", q.name), slog.String("name", q.def.Load().Name))
	ready = q.core.Ready() + q.core.Waiting()
	q.uncounted = false
	for _, c := range q.core.CancelAll(t.now) {
		consumers = append(consumers, c.Owner.(*consumer))
	}
	q.deleteScheduled = false
	if q.removals != nil {
		t.recordDeletion(q.removals.deletion)
	}
	q.drainRetired(t)
	return ready, consumers
}

// drainRetired takes the next step towards the deletion of a retired queue. REQUIRES mu.
func (q *localQueue) drainRetired(t *batch) {
	switch {
	case q.uncounted, q.core.Suspended(), q.core.HasDue(t.now), q.awaitsRestore():
	case q.undefined && !q.owes(t.now, q.endReason):
		q.b.workers.emptying.Add(func(t *batch) { q.remove(t) })
	case !q.owes(t.now, q.endReason):
		t.fx.Delete = true
	case q.listUnnoted(t):
	default:
		q.noteDeleted(q.purgeRetired(t))
	}
	t.perform(q)
}

// awaitRetired waits until the dead letters of a queue that the client has just deleted are routed. If they have all left, or
// the delete discards the rest, the retired queue ends before the answer, and so frees its place under max-queues.
func (c *conn) awaitRetired(t *batch, q *localQueue) error {
	if err := c.blockOnLetters(q.queueRef); err != nil {
		return err
	}
	t.tick()
	q.mu.Lock()
	d := q.def.Load()
	unconditional := q.ignoresQuota.Load()
	ends := !q.gone && (!q.owes(t.now, 0) || (unconditional && q.discardsLetters(t.now)))
	q.mu.Unlock()
	if ends {
		q.awaitStored()
		_ = t.b.change(t, meta.DeleteQueue{Vhost: d.Vhost, Name: d.Name, ID: d.ID}) // after an error it stays retired, and ends by itself
	}
	return nil
}

// awaitsRestore reports whether the queue is a retired one that a restore is filling. REQUIRES mu.
func (q *localQueue) awaitsRestore() bool {
	return !q.gone && q.def.Load().OwedBefore() == meta.AllOwed && q.b.state.View().Restoring()
}

// deadline returns when the queue needs its next tick, or 0. REQUIRES mu.
func (q *localQueue) deadline(now int64) int64 {
	at := q.core.Deadline()
	if q.retired && (at == 0 || at > now+retiredPause) {
		return now + retiredPause
	}
	return at
}
