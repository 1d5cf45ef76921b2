package broker

import (
	"errors"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/clients/confirm"
	"amqpd/queue"
)

// purgeHere purges a queue that this node leads. The error is errNotLeader if the queue has moved before the purge began.
func (ch *channel) purgeHere(q *localQueue) (n int, err error) {
	var removal string
	ch.c.waitApart(func(t *batch) {
		n, removal, err = q.purge(t)
		if err == nil {
			q.b.forgetLoadsOf(q.queueRef)
		}
	})
	if err == nil || err == errPurgedOnFew {
		ch.c.b.auditPurge(ch.c.batch.who, q.queueRef, n, removal)
	}
	switch {
	case err == nil:
		return n, ch.c.awaitLetters(q)
	case err != errPurgedOnFew:
		return 0, err
	case q.deposed():
		return n, q.errOutcomeUnknown(amqp.MethodQueuePurge)
	}
	return n, amqp.PreconditionFailed(amqp.MethodQueuePurge, "%s is purged on too few of its nodes", q.resource()).Because(amqp.CauseUnavailable)
}

// errPurgedOnFew means that a later leader may still have the purged messages.
var errPurgedOnFew = errors.New("the purge has not reached all in-sync replicas")

// purge drops the ready and waiting messages, and returns their number once the removal is durable on this node and the in-sync
// replicas. After any error but errPurgedOnFew it has dropped nothing. removal is the ID under which the bin has the messages, or "".
func (q *localQueue) purge(t *batch) (n int, removal string, err error) {
	q.lockFor(toTouch)
	q.listDue(toTouch, t.now)
	// What has overflowed is dead-lettered, what was requeued is purged, and an earlier purge has a removal of its own.
	q.stepWhile(toTouch, func(core *queue.Queue) bool { return core.Unfinished() || core.Purging() })
	err = t.who.caller.check()
	if q.moved {
		err = errNotLeader
	}
	if err != nil {
		q.mu.Unlock()
		return 0, "", err
	}
	pinned := q.leader
	if pinned != nil { // a handover would make both nodes release the rest at once, while they hold their definitions
		pinned.Pin()
	}
	n, changed, fill := q.purgeLocked(t)
	t.tick() // or the replicas would seem slow by the time of the steps
	everywhere := !q.moved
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
	fill.Finish(everywhere)
	if !everywhere {
		return n, fill.ID(), errPurgedOnFew
	}
	return n, fill.ID(), nil
}

// purgeLocked takes all steps of a purge. The caller must finish the fill. REQUIRES mu, which it releases between the steps.
func (q *localQueue) purgeLocked(t *batch) (n int, changed bool, fill *bin.Fill) {
	if q.closed() {
		return 0, false, nil
	}
	purge := q.core.Purge
	messages, bytes := q.core.Purgeable()
	fill = q.beginRemoval(api.Purged, t.who, messages, bytes)
	if fill != nil {
		purge, q.useRemovals().purge = q.core.PurgeListed, fill
	}
	n = purge(t.now, &t.fx) + q.purgeRepairs(t)
	changed = n > 0 || len(t.fx.Settled) > 0 || q.core.Purging() // it may have had only keys to forget
	t.perform(q)
	q.stepWhile(toTouch, (*queue.Queue).Purging)
	if q.removals != nil && q.removals.purge == fill { // or else another purge has begun
		q.removals.purge = nil
	}
	return n, changed, fill
}
