package broker

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/broker/timer"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
)

// A conditional delete first checks its condition and puts up a barrier, so that any operation that
// could break the condition waits until the delete is committed or fails. Once the queue has left the
// definitions, it is gone and all operations fail. If the delete fails, the barrier is lifted and the
// queue is unchanged.
//
// The barrier binds only this leader, so the command names its epoch and does nothing in another (meta.EndQueues).
// A proposal that has timed out may still commit, so its barrier stays until a new epoch makes it void.

// condition is the precondition of a delete. The zero value always holds.
type condition struct {
	ifEmpty  bool // no message is ready or waiting, and no dead letter is parked
	ifUnheld bool // nor is one unacknowledged, or a waiting dead letter; only with ifEmpty
	ifUnused bool // it has no consumer
	consumed bool // it has had a consumer, and no declare has renewed it since
	idle     bool // it has been unused for its x-expires, or is retired

	// The delete is void if the queue's bindings, or any parameters, differ from those in these views. Both may be nil.
	bindingsOf, parametersOf *meta.View

	reason undelivered.Cause // why the broker deletes it unasked; not part of the precondition
}

// Reasons why a condition does not hold.
var (
	errNotEmpty = errors.New("queue is not empty")
	errInUse    = errors.New("queue is in use")
	errOwes     = errors.New("queue owes dead letters") // and cannot be retired
)

// forbids returns the uses that could break the condition.
func (c condition) forbids() (u use) {
	if c.ifEmpty {
		u |= toPublish | toForward
	}
	if c.ifUnused || c.idle {
		u |= toSubscribe | toReattach
	}
	if c.idle {
		u |= toTouch
	}
	return u
}

// check returns why the condition does not hold, or nil. REQUIRES mu.
func (q *localQueue) check(c condition, now int64) error {
	parked := len(q.letters.retries) > 0
	switch {
	case q.retired:
	case c.ifEmpty && (parked || q.core.Ready()+q.core.Waiting() > 0):
		return errNotEmpty
	case c.ifEmpty && q.unroutedLetters() > 0 && !q.lettersMove():
		return errNotEmpty
	case c.ifUnheld && (q.core.Unacked() > 0 || q.hasLetters()):
		return errNotEmpty
	case (c.ifUnused || c.idle) && (q.core.Consumers() > 0 || q.awaited.Load() > 0), c.idle && !q.core.Unused(now):
		return errInUse
	case c.idle && q.letters.waiters > 0, c.consumed && !q.consumed.Load():
		return errInUse
	case c.idle && q.b.life.held.halting.Load(): // the stop has disconnected its consumers, which wait for the next leader
		return errInUse
	case (c.idle || c.consumed) && q.b.closedTo(q.vhost.name): // its consumers wait to be let in again
		return errInUse
	}
	return nil
}

// beginDelete checks the condition of a delete and puts up its barrier. It returns the queue's part of the command.
func (q *localQueue) beginDelete(c condition, now int64) (end meta.QueueEnd, err error) {
	if c.forbids() == 0 {
		q.mu.Lock()
	} else {
		q.lockFor(^use(0)) // one conditional delete at a time
	}
	defer q.mu.Unlock()
	if q.gone || (q.retired && !c.idle) {
		return end, &meta.Error{Err: meta.ErrNotFound, Kind: "queue", Vhost: q.vhost.name, Name: q.name}
	}
	if err := q.check(c, now); err != nil {
		return end, err
	}
	end = meta.QueueEnd{Queue: q.id, Epoch: q.ownEpoch(), Retire: q.owes(now, c.reason)}
	if end.Retire && (q.retired || q.delays != nil) {
		return end, errOwes
	}
	if end.Retire {
		end.OwedBefore = q.boundFor(c.reason)
	}
	if c.bindingsOf != nil {
		end.Bindings = c.bindingsOf.BindingsSum(q.id)
	}
	if !q.retired {
		q.endReason = c.reason
	}
	q.deleting |= c.forbids()
	q.updateBarrier()
	return end, nil
}

// outlastsDelete reports whether a client's unconditional delete must retire the queue.
func (q *localQueue) outlastsDelete(now int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.gone && q.owes(now, 0) && !q.discardsLetters(now)
}

// discardsLetters reports whether the queue has only dead letters that an unconditional delete discards. Those are at-least-once
// ones that have found no target, or that their targets do not take: to a client they are messages of the queue. REQUIRES mu.
func (q *localQueue) discardsLetters(now int64) bool {
	return !q.gone && q.letters.target.atLeastOnce && !q.letters.metQuota.Load() && q.unroutedLetters() == 0 && !q.core.HasDue(now)
}

// awaitStored waits until this node's disk has the queue's dead letters that went to local queues. Otherwise a crash could keep
// the delete, which is in the Raft log, and lose them.
func (q *localQueue) awaitStored() {
	q.mu.Lock()
	storedAt := q.letters.storedAt
	q.mu.Unlock()
	q.b.awaitDurable(storedAt)
}

// ownEpoch returns the epoch in which this node serves the queue, or 0, which no placement has. The definitions name the
// next leader a moment before this one is deposed.
func (q *localQueue) ownEpoch() uint32 {
	view := q.b.state.View()
	home, _, _ := view.HomeOf(q.id)
	if home == nil || home.ID != q.b.node.ID() {
		return 0
	}
	p, _ := view.Placement(q.id)
	return p.Epoch
}

// deletion is one proposal to delete queues that this node leads.
type deletion struct {
	condition condition
	queues    []*localQueue // those that have passed beginDelete
	command   meta.EndQueues
}

// add includes q, if the condition holds.
func (d *deletion) add(q *localQueue, now int64) error {
	end, err := q.beginDelete(d.condition, now)
	if err == nil {
		d.queues = append(d.queues, q)
		d.command.Ends = append(d.command.Ends, end)
	}
	return err
}

// commit proposes the deletion, and returns the queues that are not known to be deleted by it.
func (d *deletion) commit(t *batch) (todo followUp, stay []*localQueue, err error) {
	d.awaitNotes(t)
	d.command.Reason = d.condition.reason.String()
	if d.condition.parametersOf != nil {
		d.command.Parameters = d.condition.parametersOf.ParametersSum()
	}
	todo, err = d.propose(t)
	if errors.Is(err, cluster.ErrUnknown) {
		d.leaveUndecided(t.b)
		return todo, slices.Clone(d.queues), err
	}
	return todo, d.liftBarriers(todo), err
}

// awaitNotes waits until any later leader of the queues would know their dead letters, because a retired queue purges all other
// messages. If replicas are down, the command gets a bound for those instead (dead_letter_unnoted.go).
func (d *deletion) awaitNotes(t *batch) {
	if t.b.cluster == nil { // the command follows the notes in one log
		return
	}
	written := t.b.store.End()
	waits := make([]*replicaWait, len(d.queues))
	for i, q := range d.queues {
		if d.command.Ends[i].Retire {
			t.tick() // or the replicas would seem slow by the time that the delete has taken so far
			waits[i] = q.beginWait(t, (*mirror.Leader).AwaitPublished)
		}
	}
	for i, q := range d.queues {
		end := &d.command.Ends[i]
		q.awaitStored()
		if end.Retire {
			t.b.awaitDurable(written)
		}
		if waits[i] != nil && !q.mayLackNotes() && !t.b.awaitAcks(waits[i].acks, q.minority) {
			end.OwedBefore = q.lettersBefore()
		}
	}
}

func (d *deletion) propose(t *batch) (followUp, error) {
	return t.b.propose(t, d.command, nil)
}

// leaveUndecided keeps the barriers of a deletion that may still commit, and makes declares wait for it even if it has no
// condition. Other workers may be waiting at the barriers, so revoke has its own.
func (d *deletion) leaveUndecided(b *Broker) {
	d.countUndecided(1)
	b.workers.undecided.Add(d.revoke)
}

func (d *deletion) countUndecided(by int32) {
	for _, q := range d.queues {
		q.mu.Lock()
		q.undecided += by
		q.updateBarrier()
		q.mu.Unlock()
	}
}

// revoke starts a new epoch for each queue. Once that is committed, the deletion has been applied or never will be.
func (d *deletion) revoke(t *batch) {
	b, epochs := t.b, map[uint64]uint64{}
	for _, end := range d.command.Ends {
		epochs[end.Queue] = uint64(end.Epoch)
	}
	for ; b.node.Context().Err() == nil; b.node.Sleep(revokePause) {
		if b.mirrors.raiseEpochs(epochs) != nil {
			continue
		}
		b.definitions.Lock() // a queue leaves the definitions a moment before it is marked as deleted
		d.liftBarriers(followUp{})
		d.countUndecided(-1)
		b.definitions.Unlock()
		return
	}
}

// revokePause is the pause between two attempts of deletion.revoke.
const revokePause = 100 * time.Millisecond

// liftBarriers cancels the delete of the queues that todo does not remove, and returns them.
func (d *deletion) liftBarriers(todo followUp) (stay []*localQueue) {
	for _, q := range d.queues {
		if slices.Contains(todo.queues, q) || slices.Contains(todo.retired, q) {
			continue
		}
		stay = append(stay, q)
		q.mu.Lock()
		if !q.closed() { // otherwise an earlier attempt may have committed
			q.endReason = 0
		}
		if d.condition.forbids() != 0 {
			q.cancelDelete()
		}
		q.mu.Unlock()
	}
	return stay
}

// cancelDelete lifts the barrier of a conditional delete. REQUIRES mu.
func (q *localQueue) cancelDelete() {
	q.deleting = 0
	q.updateBarrier()
}

// deleteQueue deletes q, and never a newer queue of the same name, if the condition holds. Once the
// delete is durable it calls answer, unless that is nil, with the number of ready messages, and then
// cancels the consumers. The error is errNotEmpty, errInUse or one of package meta.
func (b *Broker) deleteQueue(q *localQueue, t *batch, c condition, answer func(ready int)) error {
	todo, err := b.proposeDelete(q, t, c)
	if err != nil {
		return err
	}
	if c.ifEmpty && answer != nil {
		b.finish(t, todo, func(int) { answer(0) }) // messages that have passed the barrier come after the delete
		return nil
	}
	b.finish(t, todo, answer)
	return nil
}

// proposeDelete removes q from the definitions if the condition holds. The caller must drop its
// messages.
func (b *Broker) proposeDelete(q *localQueue, t *batch, c condition) (followUp, error) {
	if c.forbids() == 0 && !q.outlastsDelete(t.now) {
		q.awaitStored()
		todo, err := b.propose(t, meta.DeleteQueue{Vhost: q.vhost.name, Name: q.name, ID: q.id}, nil)
		if errors.Is(err, cluster.ErrUnknown) {
			d := deletion{queues: []*localQueue{q}}
			d.command.Ends = []meta.QueueEnd{{Queue: q.id, Epoch: q.ownEpoch()}}
			d.leaveUndecided(b)
		}
		return todo, err
	}
	for { // once for each epoch
		d := deletion{condition: c}
		if err := d.add(q, t.now); err != nil {
			return followUp{}, err
		}
		todo, stay, err := d.commit(t)
		if err != nil || len(stay) == 0 {
			return todo, err
		}
	}
}

// markDeleted makes all operations fail, because the queue has left the definitions.
func (q *localQueue) markDeleted() {
	q.mu.Lock()
	q.gone = true
	q.cancelDelete()
	q.mu.Unlock()
}

// proposeDeleteAll is one attempt of proposeDelete for many queues. unmet lists the queues that fail the condition, and
// again those for which the attempt has failed.
func (b *Broker) proposeDeleteAll(queues []*localQueue, t *batch, c condition) (todo followUp, unmet, again []*localQueue) {
	// Sort to avoid a deadlock with a concurrent call that has queues in common.
	slices.SortFunc(queues, func(p, q *localQueue) int { return cmp.Compare(p.id, q.id) })
	d := deletion{condition: c}
	for _, q := range queues {
		if len(d.queues) > 0 && d.queues[len(d.queues)-1] == q { // it would wait at its own barrier
			continue
		}
		err := d.add(q, t.now)
		if errors.Is(err, errOwes) {
			again = append(again, q)
		} else if err != nil {
			unmet = append(unmet, q)
		}
	}
	if len(d.queues) == 0 {
		return todo, unmet, again
	}
	todo, stay, _ := d.commit(t)
	return todo, unmet, append(again, stay...)
}

// deleteRetry is the pause before a failed delete is retried, in milliseconds.
const deleteRetry = 1000

// deleteAll deletes the queues for which the condition holds. It retries in the background for as long
// as the cluster cannot commit.
func (b *Broker) deleteAll(queues []*localQueue, t *batch, c condition) {
	for some := range slices.Chunk(queues, peer.CommandsPerProposal) {
		todo, _, again := b.proposeDeleteAll(some, t, c)
		if len(again) > 0 {
			retry := new(timer.New(func(*batch) { b.workers.deletions.Add(func(t *batch) { b.deleteAll(again, t, c) }) }))
			b.timers.Set(retry, t.now+deleteRetry)
		}
		b.finish(t, todo, nil)
	}
}

// tryToDelete makes one attempt to delete those of the queues that this node leads, and for which the condition holds.
func (t *batch) tryToDelete(ids []uint64, c condition) {
	var queues []*localQueue
	for _, id := range ids {
		q := t.b.ledQueue(id)
		if q != nil && len(queues) < peer.CommandsPerProposal {
			queues = append(queues, q)
		}
	}
	todo, _, _ := t.b.proposeDeleteAll(queues, t, c)
	t.b.finish(t, todo, nil)
}

// endCommand returns the command that ends the queue without a word from its leader, which may be down. It does nothing
// after a failover.
func (r *queueRef) endCommand(why undelivered.Cause) meta.Command {
	b := r.vhost.b
	end := meta.QueueEnd{Queue: r.id, Retire: r.mayOwe()}
	if end.Retire && !r.mayLackNotes() {
		end.OwedBefore = noUnnoted
	}
	p, placed := b.state.View().Placement(r.id)
	if placed {
		end.Epoch = p.Epoch
	}
	return meta.EndQueues{Ends: []meta.QueueEnd{end}, Reason: why.String()}
}

// noteEnds tells the local queues that a command removes why it does, unless a client has asked. command is nil for a
// snapshot. Call it before the queues are removed. REQUIRES definitions.
func (t *batch) noteEnds(command meta.Command, removed []*meta.Queue) {
	if len(removed) == 0 {
		return
	}
	var why undelivered.Cause
	for _, c := range defs.Flatten(command, nil) {
		switch c := c.(type) {
		case meta.EndQueues:
			why = undelivered.CauseNamed(c.Reason)
		case meta.ExpireNode, meta.FenceNode, nil:
			why = undelivered.NodeExpired
		}
	}
	for _, d := range removed {
		v := t.b.vhost(d.Vhost)
		if why == 0 || v == nil {
			continue
		}
		r := v.queueOf(d)
		if r == nil || r.here() == nil {
			continue
		}
		q := r.here()
		q.mu.Lock()
		q.bySnapshot = command == nil
		isReason := !q.retired
		if why == undelivered.NodeExpired {
			isReason = !d.Durable
		}
		if isReason {
			q.endReason = why
		}
		q.mu.Unlock()
	}
}

// deleteExclusives deletes the exclusive queues of a closing connection.
func (b *Broker) deleteExclusives(c *conn, t *batch) {
	b.definitions.Lock()
	queues := slices.Collect(maps.Keys(c.exclusive.queues))
	c.exclusive.queues, c.exclusive.deleted = nil, true
	b.definitions.Unlock()
	b.deleteAll(queues, t, condition{reason: undelivered.OwnerClosed})
}

// registerExclusive records an exclusive queue with its owner. If the owner has already closed, for
// example because its declare timed out, the queue is deleted. REQUIRES definitions.
func (b *Broker) registerExclusive(q *localQueue) {
	switch d, c := q.def.Load(), q.exclusive; {
	case c != nil && !c.exclusive.deleted:
		if c.exclusive.queues == nil {
			c.exclusive.queues = make(map[*localQueue]struct{})
		}
		c.exclusive.queues[q] = struct{}{}
	case d.Exclusive && d.Home == b.node.ID():
		b.workers.deletions.Add(func(t *batch) { b.deleteAll([]*localQueue{q}, t, condition{reason: undelivered.OwnerClosed}) })
	}
}
