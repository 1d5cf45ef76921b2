package queue

import (
	"cmp"
	"slices"

	"amqpd/store"
)

// Settlement is a client's response to a delivery.
type Settlement uint8

// The settlements (amqp-behaviour §5.5).
const (
	Ack     Settlement = iota // remove the message
	Requeue                   // basic.nack or basic.recover with requeue
	Discard                   // without requeue: dead-letter the message as rejected, or drop it
	Fail                      // basic.reject with requeue
	Release                   // requeue at the front and mark as redelivered, without counting the delivery
	Decline                   // Release by a consumer that has seen the message, which therefore waits for its retry
	Take                      // Ack by a tool that has only carried the message away, and cannot tell whether its work was done
)

// Requeues reports whether s returns the message to its queue.
func (s Settlement) Requeues() bool { return !s.Acknowledges() && s != Discard }

// Acknowledges reports whether s counts as an acknowledgement.
func (s Settlement) Acknowledges() bool { return s == Ack || s == Take }

// returned says how messages come back to the queue.
type returned struct {
	level     uint8 // where they go, if they move
	failed    bool  // see policy.Retry.Wait
	spare     bool  // they are not at fault, so they neither wait nor exceed the delivery limit
	free      bool  // the return counts among their free ones; see notes.go
	release   bool  // it is free, but counts towards the delivery limit; see policy.Settings.ReleasesCount
	uncounted bool  // they were delivered, but that does not count
}

// Held lists deliveries to one consumer. Consumer is nil for deliveries made by Get.
type Held struct {
	Consumer *Consumer
	Ranges   []store.Range
}

func (h Held) releasesFreely() bool { return h.Consumer != nil && h.Consumer.ReleasesFreely }

// Settle settles deliveries to c, which is nil for deliveries made by Get. See SettleAll.
func (q *Queue) Settle(now int64, c *Consumer, rs []store.Range, how Settlement, fx *Effects) {
	q.SettleAll(now, []Held{{Consumer: c, Ranges: rs}}, how, fx)
}

// SettleAll settles the deliveries that a client named in one method, restores the prefetch credit of
// their consumers, and resumes delivery. The consumers may have been cancelled. With several
// consumers, messages are requeued or dead-lettered in queue order; with one, in the order of the
// ranges. The ranges must not cover deliveries to another consumer. Numbers that are not outstanding
// are ignored, so the call does nothing on a deleted queue.
func (q *Queue) SettleAll(now int64, held []Held, how Settlement, fx *Effects) {
	q.enter(now, fx)
	if how.Requeues() && !q.deleted {
		q.expectReturns(now, how == Fail)
	}
	isRelease := how == Decline && q.rules.releasesCount && !slices.ContainsFunc(held, Held.releasesFreely)
	if isRelease && !q.deleted {
		q.useTables(now)
	}
	if fx.Trace {
		q.traceSettlement(held, how, fx)
	}
	if how.Acknowledges() || len(held) == 1 {
		for i := range held {
			fx.settler = held[i].Consumer
			q.credit(held[i].Consumer, q.settleAs(held[i].Ranges, how, isRelease, fx))
		}
		fx.settler = nil
	} else {
		var all []store.Range
		for _, h := range held {
			q.credit(h.Consumer, q.ring.eachUnacked(h.Ranges, func(*chunk, uint64) {}))
			all = append(all, h.Ranges...)
		}
		slices.SortFunc(all, func(a, b store.Range) int { return cmp.Compare(a.From, b.From) })
		q.settleAs(all, how, isRelease, fx)
	}
	q.trim(fx)
	if how.Requeues() {
		q.serveAgain(now, fx)
		return
	}
	q.dispatch(now, fx)
}

// serveAgain resumes delivery after a requeue. Length limits apply only to the messages that no
// consumer can take.
func (q *Queue) serveAgain(now int64, fx *Effects) {
	q.limitsDue = true
	q.expireHeads(now, fx)
	q.dispatch(now, fx)
	if !q.limitsLater {
		q.EnforceLimits(now, fx)
	}
}

// settleAs settles unacknowledged entries and returns their number. The caller must call trim.
func (q *Queue) settleAs(rs []store.Range, how Settlement, isRelease bool, fx *Effects) (n int) {
	if how == Requeue && q.rules.freeReturns {
		how = Decline
	}
	switch how {
	case Requeue, Fail:
		return q.requeue(rs, returned{level: q.returnLevel(true), failed: how == Fail}, fx)
	case Release, Decline:
		return q.requeue(rs, returned{level: q.returnLevel(isRelease), free: true, uncounted: true, spare: how == Release, release: isRelease}, fx)
	case Discard:
		return q.settle(rs, Rejected, fx)
	case Take:
		q.listSettled(rs, Taken, fx)
		defer q.markUnserved()
	case Ack:
		if q.rules.listsAcked {
			q.listSettled(rs, Acked, fx)
		}
	}
	n = q.settle(rs, settled, fx)
	q.counts.Acked += uint64(n)
	return n
}

// returnLevel returns where a returned message goes. If the return counts but no delivery limit ends the repetition,
// that is the tail, so that a message that always fails does not block the others.
func (q *Queue) returnLevel(counts bool) uint8 {
	if counts && q.rules.deliveryLimit < 0 && !q.rules.returnsGoFirst {
		return normalLevel
	}
	return returnedLevel
}

// Lose drops deliveries to c (nil for Get) whose bytes are permanently lost. They count neither as
// acknowledged nor as rejected, and are not dead-lettered, since there is nothing to publish.
func (q *Queue) Lose(now int64, c *Consumer, rs []store.Range, fx *Effects) {
	q.enter(now, fx)
	n := q.settle(rs, settled, fx)
	q.counts.Lost += uint64(n)
	q.credit(c, n)
	q.trim(fx)
	q.dispatch(now, fx)
}

// SetAside restores the credit of c, which may be nil, for n deliveries that failed but may succeed
// later. The entries stay unacknowledged, held by no consumer, until they are reinstated or the queue
// is deleted or recovered.
func (q *Queue) SetAside(now int64, c *Consumer, n int, fx *Effects) {
	q.credit(c, n)
	q.dispatch(now, fx)
}

// settle removes unacknowledged entries and returns their number. The caller must call trim.
func (q *Queue) settle(rs []store.Range, why Reason, fx *Effects) int {
	return q.ring.eachUnacked(rs, func(c *chunk, set uint64) {
		if q.discard(c, set, why, fx); q.tables != nil {
			q.ring.coolIfWaiting(c)
		}
	})
}

// credit subtracts n from the unacknowledged count of c, which may be nil.
func (q *Queue) credit(c *Consumer, n int) {
	if c == nil {
		return
	}
	if c.unacked -= n; c.unacked < 0 {
		panic("BUG: queue: a consumer settled deliveries that it did not get")
	}
	switch {
	case c.state == full && !c.atLimit():
		q.rotation.rejoin(c)
	case c.state == yielding && c.unacked == 0:
		q.preempt()
	}
}
