package broker

import (
	"log/slog"

	"amqpd/cluster/meta"
)

// A queue that ends while it owes dead letters is retired instead of deleted (meta.QueueEnd). For clients it is gone,
// and its name is free. It keeps its ID, replicas and policies, drops the messages that it does not owe, and deletes
// itself after the last dead letter. An operator finds it under its reserved name, and can delete it.
//
// queueRef.name stays the declared name, which x-death and policies need, and queueRef.removed is set.

// retirement says whether a localQueue is retired, and what its ready messages are then.
type retirement uint8

const (
	inService retirement = iota
	// retiredHere means that this leader has retired it. It owes only the ready messages that are due.
	retiredHere
	// retiredEarlier means that an earlier leader or process has. Its dead letters are ready messages again, and nothing
	// tells them from others that it had yet to drop, so it owes them all.
	retiredEarlier
)

// retiredPause is the time between two checks of a retired queue, in milliseconds.
const retiredPause = 1000

// hasLetters reports whether dead letters have left the queue and not arrived yet. REQUIRES mu.
func (q *localQueue) hasLetters() bool { return len(q.waiting) > 0 || q.underway > 0 }

// owes reports whether deleting the queue would lose a message that belongs in another. REQUIRES mu.
func (q *localQueue) owes(now int64) bool {
	inherited := q.retirement == retiredEarlier && q.deadLetterTo.on && q.core.Ready() > 0
	return inherited || q.hasLetters() || q.core.HasDue(now)
}

// closed reports whether the queue takes no more messages or consumers. REQUIRES mu.
func (q *localQueue) closed() bool { return q.gone || q.retirement != inService }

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
	q.retirement = retiredHere
	if q.deleting == 0 { // an unconditional delete lets its dead letters pass the quota
		q.ending.Store(true)
	}
	q.cancelDelete()
	q.mu.Unlock()
	todo.retired = append(todo.retired, q)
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
	for _, c := range q.core.CancelAll(t.now) {
		consumers = append(consumers, c.Owner.(*consumer))
	}
	q.dying = false
	q.drainRetired(t)
	return ready, consumers
}

// drainRetired takes the next step towards the deletion of a retired queue. REQUIRES mu.
func (q *localQueue) drainRetired(t *batch) {
	switch {
	case q.core.Suspended(), q.core.HasDue(t.now):
	case !q.owes(t.now):
		t.fx.Delete = true
	case q.retirement == retiredHere:
		q.noteDeleted(q.core.Purge(t.now, &t.fx))
	case q.underway == 0:
		q.core.RejectReady(t.now, &t.fx)
	}
	t.perform(q)
}

// deadline returns when the queue needs its next tick, or 0. REQUIRES mu.
func (q *localQueue) deadline(now int64) int64 {
	at := q.core.Deadline()
	if q.retirement != inService && (at == 0 || at > now+retiredPause) {
		return now + retiredPause
	}
	return at
}
