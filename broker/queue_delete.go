package broker

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"

	"amqpd/cluster/meta"
)

// How a queue ends: open, sealed, gone. A deletion on condition seals the queue
// while the condition holds, so that whatever would make it untrue waits until
// the deletion is decided. It is gone once the definitions have lost it, and
// refuses every operation from then on. If they refuse, the queue is open again
// and nothing has happened to it.

// condition is what must be true of a queue for it to be deleted. The zero value
// is no condition.
type condition struct {
	ifEmpty  bool // no message is ready
	ifUnused bool // it has no consumer
	idle     bool // it was not used for its x-expires
}

// Why a condition does not hold.
var (
	errNotEmpty = errors.New("queue is not empty")
	errInUse    = errors.New("queue is in use")
)

// use is something that is done with a queue and can make a condition untrue.
type use uint8

const (
	toPublish   use = 1 << iota // or to give a message back
	toSubscribe                 // a consumer
	toTouch                     // what keeps it from expiring: basic.get, a declare
	toBring                     // publish for another node, or what an old leader has not answered
)

// forbids lists the uses that a condition does not allow.
func (c condition) forbids() (u use) {
	if c.ifEmpty {
		u |= toPublish | toBring
	}
	if c.ifUnused || c.idle {
		u |= toSubscribe
	}
	if c.idle {
		u |= toTouch
	}
	return u
}

// seal is a deletion on condition, or a change of the leader, that is being decided.
type seal struct {
	forbids use
	decided chan struct{} // closed when it is
}

// check says why a condition does not hold, nil if it does. REQUIRES mu.
func (q *localQueue) check(c condition, now int64) error {
	switch {
	case c.ifEmpty && q.core.Ready() > 0:
		return errNotEmpty
	case (c.ifUnused || c.idle) && q.core.Consumers() > 0, c.idle && !q.core.Unused(now):
		return errInUse
	}
	return nil
}

// lockFor locks the queue for a use, after the decision that the use has to wait for. A cluster
// without a majority may not decide, so a broker that stops waits no more. REQUIRES: the
// caller holds no other lock.
func (q *localQueue) lockFor(u use) {
	q.mu.Lock()
	for q.seal != nil && q.seal.forbids&u != 0 && q.b.ending.Err() == nil {
		seal := q.seal
		q.mu.Unlock()
		seal.wait(q.b)
		q.mu.Lock()
	}
}

// wait returns when it is decided, or the broker stops.
func (s *seal) wait(b *Broker) {
	select {
	case <-s.decided:
	case <-b.ending.Done():
	}
}

// close seals the queue for a deletion on condition.
func (q *localQueue) close(c condition, now int64) error {
	if c == (condition{}) {
		return nil
	}
	q.lockFor(^use(0)) // one such deletion at a time
	defer q.mu.Unlock()
	if q.gone {
		return &meta.Error{Err: meta.ErrNotFound, Kind: "queue", Vhost: q.vhost.name, Name: q.name}
	}
	if err := q.check(c, now); err != nil {
		return err
	}
	q.doomed = c.forbids()
	q.shut()
	return nil
}

// reopen lets those go on that wait for the decision. REQUIRES mu.
func (q *localQueue) reopen() {
	q.doomed = 0
	q.shut()
}

// shut has uses wait that may not be now: those that a deletion forbids, and all while
// another node is about to lead the queue. REQUIRES mu.
func (q *localQueue) shut() {
	forbids := q.doomed
	if q.expects {
		forbids |= toPublish
	}
	if q.leader != nil && q.leader.Closed() {
		forbids = ^use(0)
	}
	switch {
	case q.gone:
		forbids = 0
	case q.seal == nil && forbids == 0, q.seal != nil && q.seal.forbids == forbids:
		return
	}
	if q.seal != nil {
		close(q.seal.decided)
		q.seal = nil
	}
	if forbids != 0 {
		q.seal = &seal{forbids: forbids, decided: make(chan struct{})}
	}
}

// deleteQueue deletes this very queue if the condition holds. When the deletion is
// durable, it calls answer, which may be nil, with the number of messages that
// were ready, and then tells the consumers. Errors: errNotEmpty, errInUse, and
// those of package meta.
func (b *Broker) deleteQueue(q *localQueue, t *batch, c condition, answer func(ready int)) error {
	todo, err := b.takeOut(q, t, c)
	if err != nil {
		return err
	}
	b.finish(t, todo, answer)
	return nil
}

// takeOut takes a queue out of the definitions, on condition. The caller empties
// it.
func (b *Broker) takeOut(q *localQueue, t *batch, c condition) (followUp, error) {
	if err := q.close(c, t.now); err != nil {
		return followUp{}, err
	}
	todo, err := b.propose(t, meta.DeleteQueue{Vhost: q.vhost.name, Name: q.name, ID: q.id}, nil)
	if err != nil && c != (condition{}) {
		q.mu.Lock()
		q.reopen()
		q.mu.Unlock()
	}
	return todo, err
}

// refuseAll makes the queue refuse every operation: the definitions have lost it.
func (q *localQueue) refuseAll() {
	q.mu.Lock()
	q.gone = true
	q.reopen()
	q.mu.Unlock()
}

// atOnce is how many definitions are changed by one command at most, where there are
// many: others get their turn in between.
const atOnce = 1000

// takeOutAll is takeOut for many queues: those for which the condition holds, with one
// proposal. The others are in stay, or all if there was no decision.
func (b *Broker) takeOutAll(queues []*localQueue, t *batch, c condition) (todo followUp, stay []*localQueue, err error) {
	// In order, because two that do this may have queues in common.
	slices.SortFunc(queues, func(p, q *localQueue) int { return cmp.Compare(p.id, q.id) })
	var doomed []*localQueue
	var command meta.DeleteQueues
	for _, q := range queues {
		if q.close(c, t.now) != nil {
			stay = append(stay, q)
			continue
		}
		doomed = append(doomed, q)
		command.IDs = append(command.IDs, q.id)
	}
	if len(doomed) == 0 {
		return todo, stay, nil
	}
	if todo, err = b.propose(t, command, nil); err != nil {
		for _, q := range doomed {
			q.mu.Lock()
			q.reopen()
			q.mu.Unlock()
		}
		return todo, append(stay, doomed...), err
	}
	return todo, stay, nil
}

// deleteAll deletes those of the queues for which the condition holds. While the
// cluster cannot decide it is tried again and again.
func (b *Broker) deleteAll(queues []*localQueue, t *batch, c condition) {
	for some := range slices.Chunk(queues, atOnce) {
		todo, stay, err := b.takeOutAll(some, t, c)
		if err != nil {
			again := &timer{run: func(*batch) { b.deletions.add(func(t *batch) { b.deleteAll(stay, t, c) }) }}
			b.timers.set(again, t.now+revivedFor)
			continue
		}
		b.finish(t, todo, nil)
	}
}

// deleteUnused deletes auto-delete queues that lost their last consumer, unless they
// have one again.
func (b *Broker) deleteUnused(t *batch, queues ...*localQueue) {
	b.deleteAll(queues, t, condition{ifUnused: true})
}

// expired are queues that were not used for their x-expires, until they are deleted.
type expired struct {
	mu   sync.Mutex
	list []*localQueue // guarded by mu
}

// add has queues deleted soon, with all others that expire meanwhile.
func (e *expired) add(b *Broker, queues []*localQueue) {
	if len(queues) == 0 {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.list) == 0 {
		b.deletions.add(b.deleteExpired)
	}
	e.list = append(e.list, queues...)
}

// deleteExpired deletes the expired queues, unless they are used again. Nobody asked for
// it, so nobody waits for the log: what a crash brings back expires once more.
func (b *Broker) deleteExpired(t *batch) {
	b.expired.mu.Lock()
	queues := b.expired.list
	b.expired.list = nil
	b.expired.mu.Unlock()
	for some := range slices.Chunk(queues, atOnce) {
		todo, stay, _ := b.takeOutAll(some, t, condition{idle: true})
		for _, q := range stay {
			q.revive(t.now)
		}
		b.empty(t, todo) // consumers keep a queue from expiring: there are none
	}
}

// revivedFor is how long a queue lives on, in milliseconds, before its deletion
// is tried again.
const revivedFor = 1000

// revive lets a queue that was to be deleted expire again later.
func (q *localQueue) revive(now int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dying = false
	if at := q.core.Deadline(); at != 0 && !q.gone {
		q.armed = max(at, now+revivedFor)
		q.b.timers.set(&q.timer, q.armed)
	}
}

// deleteExclusives deletes the exclusive queues of a connection that ends.
func (b *Broker) deleteExclusives(c *conn, t *batch) {
	b.definitions.Lock()
	queues := slices.Collect(maps.Keys(c.exclusives))
	c.exclusives, c.disowned = nil, true
	b.definitions.Unlock()
	b.deleteAll(queues, t, condition{})
}

// own notes whose an exclusive queue is. If its connection has ended by now, as it may
// where the decision took too long to be waited for, the queue goes too. REQUIRES
// definitions.
func (b *Broker) own(q *localQueue) {
	switch d, c := q.def.Load(), q.exclusive; {
	case c != nil && !c.disowned:
		if c.exclusives == nil {
			c.exclusives = make(map[*localQueue]struct{})
		}
		c.exclusives[q] = struct{}{}
	case d.Exclusive && d.Home == b.id:
		b.deletions.add(func(t *batch) { b.deleteAll([]*localQueue{q}, t, condition{}) })
	}
}
