package broker

import (
	"cmp"
	"log/slog"
	"math/bits"
	"slices"

	"amqpd/broker/internal/fate"
	"amqpd/broker/internal/peer"
	"amqpd/broker/internal/seqrange"
	"amqpd/cluster/meta"
	"amqpd/store"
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
	// retiredHere means that this leader was serving it when it was retired.
	retiredHere
	// retiredEarlier means that an earlier leader or process was. Its dead letters are ready messages again; see owedBefore.
	retiredEarlier
)

// retiredPause is the time between two checks of a retired queue, in milliseconds.
const retiredPause = 1000

// retiredStep is the number of messages that dropUnowed drops with one lock.
const retiredStep = 4096

// hasLetters reports whether dead letters have left the queue and not arrived yet. REQUIRES mu.
func (q *localQueue) hasLetters() bool {
	return len(q.waiting) > 0 || q.underway > 0 || q.rejecting > 0 && q.deadLetterTo.on || !q.gone && q.core.Owes()
}

// owes reports whether deleting the queue, for the given cause, would lose a message that belongs in another. REQUIRES mu.
func (q *localQueue) owes(now int64, why fate.Cause) bool {
	inherited := q.core.Ready() > 0 && q.oldestEntry().Seq < q.owedBefore(why)
	return inherited || q.hasLetters() || q.core.HasDue(now)
}

// owedBefore returns the sequence number below which ready messages may be dead letters of an earlier leader or process.
// No disk records a rejection before its dead letter has arrived, so all that a consumer may have had are in doubt,
// unless the retirement has recorded a bound. REQUIRES mu.
func (q *localQueue) owedBefore(why fate.Cause) uint64 {
	delivered := min(q.deliveredBefore, q.inheritedBefore)
	switch {
	case !q.deadLetterTo.on:
		return 0
	case q.retirement == retiredEarlier:
		return cmp.Or(q.def.Load().OwedBefore(), delivered)
	case q.retirement == retiredHere:
		why = q.endReason
	}
	if why == 0 || !q.b.node.Allows(peer.FeatureQueueEnds) {
		return 0
	}
	return delivered
}

// oldestEntry returns the message with the lowest sequence number, or the zero value. REQUIRES mu.
func (q *localQueue) oldestEntry() store.Entry {
	for e := range q.core.Entries() {
		return e
	}
	return store.Entry{}
}

// awaitsExpiry reports whether a retired queue leaves its oldest message to its TTL. Without a recorded bound, that may be a
// delayed job instead of a rejected message, and must not leave early. REQUIRES mu.
func (q *localQueue) awaitsExpiry() bool {
	return q.def.Load().OwedBefore() == 0 && q.oldestEntry().Expiry != 0
}

// mayOweBefore returns meta.QueueEnd.OwedBefore. REQUIRES mu.
func (q *localQueue) mayOweBefore(why fate.Cause) uint64 {
	oldest := q.oldestEntry()
	if why == fate.QueueExpired && oldest.Expiry != 0 && oldest.Seq < q.owedBefore(why) {
		return 0 // see awaitsExpiry
	}
	before := max(1, q.lettersBefore, q.core.OwedBefore(), q.owedBefore(why))
	if q.core.Unacked() > 0 { // they may yet be rejected
		before = max(before, min(q.core.Delivered(), q.core.NextSeq()))
	}
	return before
}

// mayOwe reports whether a node must retire the queue, if it ends it without asking the leader.
func (r *queueRef) mayOwe() bool {
	s, _ := r.settings()
	return s.DeadLetter && !r.vhost.b.isLost(r)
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
	case q.core.Suspended(), q.core.HasDue(t.now), q.awaitsRestore():
	case !q.owes(t.now, q.endReason):
		t.fx.Delete = true
	case q.owedBefore(q.endReason) == 0:
		q.noteDeleted(q.core.Purge(t.now, &t.fx))
	case q.core.Owes(): // they go first, and dropUnowed would visit them all
	case q.dropUnowed(t):
		q.armed = t.now
		q.b.timers.Set(&q.timer, t.now)
	case q.underway == 0 && !q.awaitsExpiry():
		q.core.RejectReady(t.now, &t.fx)
	}
	t.perform(q)
}

// dropUnowed drops a batch of the ready messages that are neither owed nor due, and reports whether it found any.
// REQUIRES mu.
func (q *localQueue) dropUnowed(t *batch) bool {
	for from := q.owedBefore(q.endReason); ; {
		seqs := q.entriesFrom(from)
		if len(seqs) == 0 {
			return false
		}
		from = slices.Max(seqs) + 1
		seqs = q.core.Withhold(t.now, seqs)
		if len(seqs) == 0 {
			continue
		}
		var gone []store.Range
		for _, seq := range seqs {
			gone = seqrange.Append(gone, seq)
		}
		q.core.Remove(gone, &t.fx)
		q.noteDeleted(len(seqs))
		return true
	}
}

// entriesFrom returns the sequence numbers of about retiredStep entries, beginning at from. REQUIRES mu.
func (q *localQueue) entriesFrom(from uint64) (seqs []uint64) {
	for block, set := range q.core.Live(from) {
		for ; set != 0; set &= set - 1 {
			seq := 64*block + uint64(bits.TrailingZeros64(set))
			if seq >= from {
				seqs = append(seqs, seq)
			}
		}
		if len(seqs) >= retiredStep {
			break
		}
	}
	return seqs
}

// awaitsRestore reports whether the queue is a retired one that a restore is filling. REQUIRES mu.
func (q *localQueue) awaitsRestore() bool {
	return !q.gone && q.def.Load().OwedBefore() == meta.AllOwed && q.b.state.View().Restoring()
}

// lettersOutliveIt reports whether the dead letters of a queue that is gone keep waiting for their targets, in memory. That
// is so if the cluster has deleted it without this node, or they have left it while its end was being committed. REQUIRES mu.
func (q *localQueue) lettersOutliveIt() bool {
	unasked := q.endReason == fate.NodeExpired || (q.endReason != 0 && q.retirement == inService)
	return unasked && !q.moved && q.delays == nil && !q.deadLetterTo.atLeastOnce
}

// endOwed deals with the dead letters that are still in the index of a queue that is deleted. They leave it if the queue
// could not be retired for them. REQUIRES mu.
func (q *localQueue) endOwed(t *batch) {
	if q.lettersOutliveIt() || !q.deadLetterTo.atLeastOnce && !q.b.node.Allows(peer.FeatureQueueEnds) {
		q.core.SendAllOwed(&t.fx)
	}
	owed, _ := q.core.Owed()
	q.noteDeleted(owed)
}

// endLetters deals with the waiting dead letters of a queue that is deleted. REQUIRES mu.
func (q *localQueue) endLetters(t *batch) {
	q.ending.Store(true)
	if !q.lettersOutliveIt() {
		q.releaseFromQuota(t)
		q.noteDeleted(q.dropDeadLetters(t))
	}
}

// deadline returns when the queue needs its next tick, or 0. REQUIRES mu.
func (q *localQueue) deadline(now int64) int64 {
	at := q.core.Deadline()
	if q.retirement != inService && (at == 0 || at > now+retiredPause) {
		return now + retiredPause
	}
	return at
}
