package queue

import (
	"slices"

	"amqpd/store"
)

// Leaving describes the consumers of a queue that end together, because their channel or connection
// closes, and the deliveries that they hold.
type Leaving struct {
	// Consumers lists the consumers to remove. Any that are already unsubscribed are ignored.
	Consumers []*Consumer
	// Held lists the unsettled deliveries in ascending order, including those to consumers cancelled
	// earlier and those made by Get.
	Held []store.Range
	// Unsent lists, in ascending order, the deliveries in Held that never reached the client. They do
	// not count as deliveries, and are marked as redelivered only if they were before, or if a later
	// message has been delivered.
	Unsent []store.Range
	// NodeStops means that the consumers leave because their node shuts down. Leave then ignores the
	// delivery limit, as Halt does.
	NodeStops bool
	// ShutOut means that the consumers leave because the cluster is closed. A full queue keeps their messages as an excess.
	ShutOut bool
	// Returned means that the messages were only looked at, which retries do not take for a failure.
	Returned bool
	// Uncounted means that the consumers only carried the messages. They are marked as redelivered, but neither wait
	// for a retry nor come closer to the delivery limit.
	Uncounted bool
	// Disconnected means that the connection to their node was lost, so they may still be at work; see disconnected.go.
	Disconnected bool
}

// Leave removes a group of consumers in one step. It first unsubscribes them all, so that none gets
// another delivery. It then requeues their messages at the front in order (delivery_order.go), marked as
// redelivered and counted once (amqp-behaviour §5.5). Only then does delivery resume, with a new
// single active consumer if necessary.
//
// If no consumers remain, the x-expires timer starts, and the broker must delete an auto-delete queue.
func (q *Queue) Leave(now int64, l Leaving, fx *Effects) {
	if q.deleted {
		return
	}
	q.enter(now, fx)
	if l.Disconnected && q.rules.disconnectedTimeout > 0 && len(l.Held) > 0 {
		q.awaitReconnect(now, l, fx)
		return
	}
	if l.ShutOut && len(l.Held) > 0 {
		q.keepExcess(now, amount{}, fx)
	}
	q.removeConsumers(now, l.Consumers)
	q.TraceHeld(Held{Ranges: l.Held}, "requeued", fx)
	q.requeueHeld(now, l, l.NodeStops, fx)
	q.serveAgain(now, fx)
}

// Cancel ends one subscription. The consumer keeps its unsettled deliveries until Settle or Leave. If
// it was the single active consumer, the next one takes over immediately (amqp-behaviour §5.4). Cancel
// does nothing if the consumer is not subscribed.
func (q *Queue) Cancel(now int64, c *Consumer, fx *Effects) {
	if c.state != unsubscribed {
		q.removeConsumers(now, []*Consumer{c})
		q.dispatch(now, fx)
	}
}

// Halt requeues unsettled deliveries like Leave, but for a node that is shutting down. It only
// prepares the next start, so it delivers nothing and does not enforce length limits. It also ignores
// the delivery limit, because the messages are not at fault.
func (q *Queue) Halt(l Leaving, fx *Effects) {
	if !q.deleted {
		q.stepped = false // no Tick follows
		q.requeueHeld(0, l, true, fx)
	}
}

// removeConsumers unsubscribes cs and, if necessary, activates the next single active consumer.
func (q *Queue) removeConsumers(now int64, cs []*Consumer) {
	gone := false
	for _, c := range cs {
		if c.state != unsubscribed {
			q.unsubscribe(c)
			gone = gone || !c.Browses
		}
	}
	if !gone {
		return
	}
	q.reviewFairness() // the last consumer with a filter may have left
	if q.consumers.Len() == 0 {
		q.Touch(now)
	}
	if q.active != nil && q.active.state == unsubscribed {
		if q.active = q.successor(); q.active != nil {
			q.activate(q.active)
		}
	}
	q.preempt()
}

// unsubscribe removes c from the consumers and the rotation.
func (q *Queue) unsubscribe(c *Consumer) {
	if c == q.exclusive {
		q.exclusive = nil
	}
	if c.group != nil {
		q.rotation.quit(c)
	}
	if c.view != nil {
		q.closeView(c)
	}
	q.consumers.Remove(&c.link)
	c.state = unsubscribed
}

// cancelAll unsubscribes all consumers and browsers, and lists them in fx.Cancelled.
func (q *Queue) cancelAll(fx *Effects) {
	for _, c := range q.subscribers() {
		q.unsubscribe(c)
		c.unacked = 0
		fx.Cancelled = append(fx.Cancelled, c)
	}
}

// requeueHeld makes the deliveries in l.Held ready again. If spare is set, the delivery limit is not
// enforced.
func (q *Queue) requeueHeld(now int64, l Leaving, spare bool, fx *Effects) {
	free := l.Returned && q.rules.freeReturns
	if len(l.Held) > 0 {
		q.expectReturns(now, !free)
	}
	late := q.undoDeliveries(l.Unsent)
	q.ring.eachUnacked(l.Unsent, func(c *chunk, set uint64) {
		q.ring.touch(c)
		for ; set != 0; set &= set - 1 {
			e := &c.slots[lowest(set)&slotMask]
			if e.flags |= flagUnsent; c.seq(lowest(set)) < late {
				e.flags |= flagRedelivered
			}
		}
	})
	q.requeue(l.Held, returned{level: returnedLevel, failed: !l.Returned, spare: spare, free: free, uncounted: l.Uncounted || free}, fx)
	q.trim(fx)
}

// uncount marks deliveries as redelivered, and keeps the requeue that must follow from counting them.
func (q *Queue) uncount(rs []store.Range) {
	q.ring.eachUnacked(rs, func(c *chunk, set uint64) {
		q.ring.touch(c)
		for ; set != 0; set &= set - 1 {
			e := &c.slots[lowest(set)&slotMask]
			if e.flags&flagUnsent != 0 {
				continue
			}
			if e.flags&flagPrepared == 0 && !q.mayBeSeen(e, c.seq(lowest(set))) {
				e.flags |= flagReleased
				q.hasReleased = true
			}
			e.flags |= flagUnsent | flagRedelivered
		}
	})
}

// undoDeliveries rewinds q.reached over deliveries that were never sent. Entries below late were
// overtaken by a later delivery. They must be marked as redelivered, because order is guaranteed for
// messages without that flag.
func (q *Queue) undoDeliveries(unsent []store.Range) (late uint64) {
	for _, r := range slices.Backward(unsent) {
		if r.To+1 < q.reached {
			return r.To + 1
		}
		q.reached = max(r.From, min(q.passed, r.To+1))
		if r.From < q.passed {
			return q.reached
		}
	}
	return 0
}
