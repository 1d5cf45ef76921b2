package broker

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"

	"amqpd/broker/internal/peer"
	"amqpd/broker/internal/timer"
	"amqpd/cluster/meta"
)

// A conditional delete first checks its condition and puts up a barrier, so that any operation that
// could break the condition waits until the delete is committed or fails. Once the queue has left the
// definitions, it is gone and all operations fail. If the delete fails, the barrier is lifted and the
// queue is unchanged.

// condition is the precondition of a delete. The zero value always holds.
type condition struct {
	ifEmpty  bool // no message is ready or waiting
	ifUnused bool // it has no consumer
	idle     bool // it has been unused for its x-expires
}

// Reasons why a condition does not hold.
var (
	errNotEmpty = errors.New("queue is not empty")
	errInUse    = errors.New("queue is in use")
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

// barrier blocks some uses of a queue while a conditional delete or a change of leader is pending.
type barrier struct {
	forbids use
	decided chan struct{} // closed when the barrier is lifted
}

// check returns why the condition does not hold, or nil. REQUIRES mu.
func (q *localQueue) check(c condition, now int64) error {
	owes := len(q.waiting) > 0 && q.metQuota.Load() // dead letters that would be in their targets, but for a quota
	switch {
	case c.ifEmpty && (owes || q.core.Ready()+q.core.Waiting() > 0):
		return errNotEmpty
	case owes, (c.ifUnused || c.idle) && q.core.Consumers() > 0, c.idle && !q.core.Unused(now):
		return errInUse
	}
	return nil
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

// wait blocks until the barrier is lifted or the broker stops.
func (s *barrier) wait(b *Broker) {
	select {
	case <-s.decided:
	case <-b.node.Context().Done():
	}
}

// beginDelete checks the condition of a delete and puts up its barrier.
func (q *localQueue) beginDelete(c condition, now int64) error {
	if c == (condition{}) {
		return nil
	}
	q.lockFor(^use(0)) // one conditional delete at a time
	defer q.mu.Unlock()
	if q.gone {
		return &meta.Error{Err: meta.ErrNotFound, Kind: "queue", Vhost: q.vhost.name, Name: q.name}
	}
	if err := q.check(c, now); err != nil {
		return err
	}
	q.deleting = c.forbids()
	q.updateBarrier()
	return nil
}

// cancelDelete lifts the barrier of a conditional delete. REQUIRES mu.
func (q *localQueue) cancelDelete() {
	q.deleting = 0
	q.updateBarrier()
}

// updateBarrier sets the barrier from the queue's state. It blocks the uses that a pending delete
// forbids, publishes while older ones are still being forwarded, new consumers until the old ones have
// reattached, and everything during a handover. REQUIRES mu.
func (q *localQueue) updateBarrier() {
	forbids := q.deleting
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
		q.barrier = &barrier{forbids: forbids, decided: make(chan struct{})}
	}
}

// deleteQueue deletes q, and never a newer queue of the same name, if the condition holds. Once the
// delete is durable it calls answer, unless that is nil, with the number of ready messages, and then
// cancels the consumers. The error is errNotEmpty, errInUse or one of package meta.
func (b *Broker) deleteQueue(q *localQueue, t *batch, c condition, answer func(ready int)) error {
	todo, err := b.proposeDelete(q, t, c)
	if err != nil {
		return err
	}
	b.finish(t, todo, answer)
	return nil
}

// proposeDelete removes q from the definitions if the condition holds. The caller must drop its
// messages.
func (b *Broker) proposeDelete(q *localQueue, t *batch, c condition) (followUp, error) {
	if err := q.beginDelete(c, t.now); err != nil {
		return followUp{}, err
	}
	todo, err := b.propose(t, meta.DeleteQueue{Vhost: q.vhost.name, Name: q.name, ID: q.id}, nil)
	if err != nil && c != (condition{}) {
		q.mu.Lock()
		q.cancelDelete()
		q.mu.Unlock()
	}
	return todo, err
}

// markDeleted makes all operations fail, because the queue has left the definitions.
func (q *localQueue) markDeleted() {
	q.mu.Lock()
	q.gone = true
	q.cancelDelete()
	q.mu.Unlock()
}

// proposeDeleteAll is proposeDelete for many queues in one proposal. stay lists the queues that fail
// the condition, or all of them if the proposal fails.
func (b *Broker) proposeDeleteAll(queues []*localQueue, t *batch, c condition) (todo followUp, stay []*localQueue, err error) {
	// Sort to avoid a deadlock with a concurrent call that has queues in common.
	slices.SortFunc(queues, func(p, q *localQueue) int { return cmp.Compare(p.id, q.id) })
	var deleting []*localQueue
	var command meta.DeleteQueues
	for _, q := range queues {
		if q.beginDelete(c, t.now) != nil {
			stay = append(stay, q)
			continue
		}
		deleting = append(deleting, q)
		command.IDs = append(command.IDs, q.id)
	}
	if len(deleting) == 0 {
		return todo, stay, nil
	}
	if todo, err = b.propose(t, command, nil); err != nil {
		for _, q := range deleting {
			q.mu.Lock()
			q.cancelDelete()
			q.mu.Unlock()
		}
		return todo, append(stay, deleting...), err
	}
	return todo, stay, nil
}

// deleteAll deletes the queues for which the condition holds. It retries in the background for as long
// as the cluster cannot commit.
func (b *Broker) deleteAll(queues []*localQueue, t *batch, c condition) {
	for some := range slices.Chunk(queues, peer.CommandsPerProposal) {
		todo, stay, err := b.proposeDeleteAll(some, t, c)
		if err != nil {
			again := new(timer.New(func(*batch) { b.workers.deletions.Add(func(t *batch) { b.deleteAll(stay, t, c) }) }))
			b.timers.Set(again, t.now+deleteRetry)
			continue
		}
		b.finish(t, todo, nil)
	}
}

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
	for some := range slices.Chunk(queues, peer.CommandsPerProposal) {
		todo, stay, _ := b.proposeDeleteAll(some, t, condition{idle: true})
		for _, q := range stay {
			q.revive(t.now)
		}
		b.dropRemoved(t, todo) // no consumers to cancel, because a queue with consumers does not expire
	}
}

// deleteRetry is the pause before a failed delete is retried, in milliseconds.
const deleteRetry = 1000

// revive lets a queue that was not deleted after all expire again later.
func (q *localQueue) revive(now int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dying = false
	if at := q.core.Deadline(); at != 0 && !q.gone {
		q.armed = max(at, now+deleteRetry)
		q.b.timers.Set(&q.timer, q.armed)
	}
}

// deleteExclusives deletes the exclusive queues of a closing connection.
func (b *Broker) deleteExclusives(c *conn, t *batch) {
	b.definitions.Lock()
	queues := slices.Collect(maps.Keys(c.exclusive.queues))
	c.exclusive.queues, c.exclusive.deleted = nil, true
	b.definitions.Unlock()
	b.deleteAll(queues, t, condition{})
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
		b.workers.deletions.Add(func(t *batch) { b.deleteAll([]*localQueue{q}, t, condition{}) })
	}
}
