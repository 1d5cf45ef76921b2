package broker

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
)

// A client that is told that messages have left a queue may remove their exchange next. So the answer to a declare, a get, a
// purge, a delete, a commit or a new length limit waits until the queue's earlier dead letters are routed. A dead letter is
// routed when it is settled, or parked for a target that is down or has no room. Only the request waits.
//
// Only memory ties a parked dead letter to its target, and a restart routes the dead letter again with the bindings of that
// time. So a declare counts parked dead letters as messages, and a delete with if-empty refuses them.

// stuckAfter is the number of seconds without progress after which a queue's dead letters are stuck. Requests then stop
// waiting, until another dead letter is routed. The seconds are counted, so a paused process does not look stuck.
const stuckAfter = 10

// untriedLetters returns the number of dead letters that are owed or sending. REQUIRES mu, and that the queue is not gone.
func (q *localQueue) untriedLetters() int {
	all, _ := q.core.AllLetters()
	parked, _ := q.core.Parked()
	return all - parked
}

// unroutedLetters returns the number of dead letters that requests wait for. One on several retry lists may count several
// times. REQUIRES mu.
func (q *localQueue) unroutedLetters() int {
	if q.gone {
		return 0
	}
	n := q.untriedLetters()
	for _, x := range q.letters.retries {
		if x.isAwaited() {
			n += len(x.list)
		}
	}
	return n
}

// routedLetters returns the number of dead letters that this leader has routed, or 0 if the queue is gone. REQUIRES mu.
func (q *localQueue) routedLetters() int64 {
	if q.gone {
		return 0
	}
	return q.core.EverOwed() - int64(q.unroutedLetters())
}

// stuck reports whether waiting for the sender is pointless.
func (s *letterState) stuck() bool { return s.stalled >= stuckAfter }

// countedLetters returns the number of dead letters that a declare counts as messages. Those are the dead letters that the
// declare does not wait for, although the removal of a binding could drop them. At-least-once dead letters would wait for a
// new binding instead. REQUIRES mu.
func (q *localQueue) countedLetters() int {
	if q.gone || q.letters.target.atLeastOnce {
		return 0
	}
	if q.letters.stuck() || q.core.TooManyParked() {
		all, _ := q.core.AllLetters()
		return all - q.lettersWithoutExchange()
	}
	n := 0
	for _, x := range q.letters.retries {
		if !x.isAwaited() {
			n += len(x.list)
		}
	}
	parked, _ := q.core.Parked()
	return min(n, parked) // a dead letter can be on the lists of several targets
}

// countIsFinal reports whether the count that a declare has just read needs no second look. A sender may have parked dead
// letters since then.
func (q *localQueue) countIsFinal(now int64) bool {
	if q.mustAwaitLetters(now) {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.countedLetters() == 0
}

// noteStall records that requests have waited in vain for so many seconds. Several requests report the same second. REQUIRES mu.
func (q *localQueue) noteStall(seconds uint8) {
	if seconds == stuckAfter && !q.letters.stuck() {
		q.b.log.Warn("dead letters are stuck: requests no longer wait for them, so keep their bindings",
			slog.String("vhost", q.vhost.name), slog.String("queue", q.name), slog.Int("messages", q.unroutedLetters()))
	}
	q.letters.stalled = max(q.letters.stalled, seconds)
}

// noteProgress wakes the waiting requests after a step of the sender. before is routedLetters before that step. REQUIRES mu.
func (q *localQueue) noteProgress(before int64) {
	s := &q.letters
	if routed := int(q.routedLetters() - before); routed > 0 {
		s.stalled = 0
		s.debt = max(s.debt-(routed+1)/2, 0)
	}
	s.wakeWaiters()
}

func (s *letterState) wakeWaiters() {
	if s.progress != nil {
		close(s.progress)
		s.progress = nil
	}
}

// noteStored updates storedAt after an attempt. A single node needs no position, because its definitions follow its messages
// in one log. REQUIRES mu.
func (q *localQueue) noteStored(letters []deadLetter) {
	if q.b.cluster != nil && slices.ContainsFunc(letters, func(d deadLetter) bool { return d.Persistent && d.got > 0 }) {
		q.letters.storedAt = q.b.store.End()
	}
}

// lettersMove reports whether the sender can be expected to route more dead letters. REQUIRES mu.
func (q *localQueue) lettersMove() bool {
	if q.gone || q.letters.stuck() || q.lettersAwaitTarget() || q.isHeld() {
		return false
	}
	return q.unroutedLetters() > q.lettersWithoutExchange() && q.b.workers.letters.Running()
}

// lettersAwaitTarget reports whether at-least-once dead letters are routed only as fast as a target's consumers make room,
// which can take hours. No request needs to wait, because the removal of a binding drops none of them. REQUIRES mu.
func (q *localQueue) lettersAwaitTarget() bool {
	return q.core.TooManyParked() && q.letters.target.atLeastOnce && q.letters.nextTarget().atLeastOnce
}

// awaitSender waits for as long as dead letters move and more returns true, which it asks at least once a second. REQUIRES mu,
// which it releases meanwhile.
func (q *localQueue) awaitSender(more func() bool) {
	s, workers := &q.letters, &q.b.workers.letters
	var second *time.Ticker
	routed, turns, stalled := q.routedLetters(), uint64(0), s.stalled
	for q.lettersMove() && more() {
		if s.progress == nil {
			s.progress = make(chan struct{})
		}
		progress := s.progress
		q.wakeSender() // a client with a duty may be waiting for something else
		if second == nil {
			second, turns = time.NewTicker(time.Second), workers.Begun(int(s.line))
		}
		q.mu.Unlock()
		select {
		case <-progress:
			q.mu.Lock()
		case <-second.C:
			q.mu.Lock()
			begun := workers.Begun(int(s.line))
			inLine := s.scheduled && begun != turns && q.b.moves.IsOpen() // the workers are busy with other queues
			if q.routedLetters() <= routed && !inLine {
				q.noteStall(stalled + 1)
			}
			routed, turns, stalled = q.routedLetters(), begun, s.stalled
		}
	}
}

// mustAwaitLetters reports whether awaitRouted has anything to do.
func (q *localQueue) mustAwaitLetters(now int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.lettersMove() || (!q.gone && q.core.HasDue(now)) || q.b.store.Durable() < q.letters.storedAt
}

// awaitRouted waits until the messages that are due or dead letters now are routed, and the copies in local queues are on
// disk. It also ends if the dead letters are stuck, or the queue is gone. It returns false if wanted has ended the wait.
func (q *localQueue) awaitRouted(wanted func() bool) (waited bool) {
	q.mu.Lock()
	q.letters.waiters++
	q.listDue(0, q.b.clock())
	goal := q.routedLetters() + int64(q.unroutedLetters())
	waited = true
	q.awaitSender(func() bool {
		if q.routedLetters() >= goal {
			return false
		}
		waited = wanted()
		return waited
	})
	q.letters.waiters--
	storedAt := q.letters.storedAt
	q.mu.Unlock()
	q.b.awaitDurable(storedAt) // or a crash could keep the removal of a binding, which is in the Raft log, and lose the copies
	return waited
}

// awaitLetters is awaitRouted for a client's method, and follows the queue if it moves. After an error the method must neither
// begin nor be answered.
func (c *conn) awaitLetters(q *localQueue) (err error) {
	if q.mustAwaitLetters(c.batch.now) {
		c.batch.wait(func() { err = c.blockOnLetters(q.queueRef) })
		c.batch.tick()
	}
	return err
}

// awaitCount is awaitLetters for a declare, or a delete with if-empty. Behind too many parked dead letters, the rest moves only
// as fast as the targets make room. The request does not wait for that rest, because countedLetters includes the rest.
func (c *conn) awaitCount(q *localQueue) error {
	if q.tooManyParked() {
		return nil
	}
	return c.awaitLetters(q)
}

func (q *localQueue) tooManyParked() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.gone && q.core.TooManyParked()
}

// awaitRetiredAs is awaitLetters for the retired queues that had the given name. An answer that the name is free, or that it
// belongs to an empty queue, says that their messages have left.
func (c *conn) awaitRetiredAs(name string) (err error) {
	for d := range c.b.state.View().QueuesFrom(c.vhost.name, meta.RetiredPrefix) {
		if err != nil || !strings.HasPrefix(d.Name, meta.RetiredPrefix) {
			break
		}
		if d.DeclaredName() != name {
			continue
		}
		if r := c.vhost.queue(d.Name); r != nil {
			c.batch.wait(func() { err = c.blockOnLetters(r) })
		}
	}
	return err
}

// blockOnLetters is awaitLetters for a method that is waiting already, and for a queue on any node. It does not wait for a
// queue that is down. The error for a client that has disconnected ends only its channel, so that what the client has published on
// other channels still counts.
func (c *conn) blockOnLetters(r *queueRef) error {
	closing := func() bool { return c.life.ending.Load() || c.b.life.held.halting.Load() }
	wanted := func() bool { return c.connected() && !closing() }
	for !r.awaitRoutedOnLeader(wanted) {
		if closing() {
			return protocol.ErrHangUp
		}
		if !c.connected() {
			return amqp.PreconditionFailed(0, "the connection ended while the dead letters of %s were on their way", r.resource())
		}
	}
	return nil
}

// lettersAskTimeout limits one question about another node's dead letters. That node waits for a second or two.
const lettersAskTimeout = 5 * time.Second

// awaitRoutedOnLeader is awaitRouted on the queue's current leader. It returns false if the caller must try again.
func (r *queueRef) awaitRoutedOnLeader(wanted func() bool) bool {
	if q := r.here(); q != nil {
		return q.awaitRouted(wanted) && !q.deposed()
	}
	node, at := r.vhost.b.node, r.home()
	if !at.led || at.node == node.ID() {
		return true
	}
	n, _ := peer.Ask[queueCounts](node, at.node, serviceCounts, lettersAskTimeout, countsRequest{Queue: r.id, Letters: true})
	return !n.Routing && r.home() == at // a leader that does not answer counts as down
}

// stillRouting is the leader's side of awaitRoutedOnLeader.
func (b *Broker) stillRouting(id uint64) bool {
	q := b.ledQueue(id)
	if q == nil && b.node.CatchUp() == nil { // the asking node may have just handed the queue over
		q = b.ledQueue(id)
	}
	late := time.Now().Add(1500 * time.Millisecond) // long enough for awaitSender to count a second
	return q != nil && (!q.awaitRouted(func() bool { return time.Now().Before(late) }) || q.deposed())
}

// lastLettersTimeout limits sendLastLetters.
const lastLettersTimeout = 5 * time.Second

// sendLastLetters gives a node that stops a moment for the dead letters that the next start would not find, or not know the
// exchange of.
func (b *Broker) sendLastLetters(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lastLettersTimeout)
	defer cancel()
	for d := range b.state.View().QueuesByID() {
		q := b.ledQueue(d.ID)
		if q == nil {
			continue
		}
		q.mu.Lock()
		q.awaitSender(func() bool { return (!q.outlivesLeader() || q.letters.former != nil) && ctx.Err() == nil })
		q.mu.Unlock()
	}
}
