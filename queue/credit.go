package queue

import "math"

// Flow is a consumer's request for deliveries.
type Flow struct {
	// UpTo limits the consumer's deliveries since it first subscribed, with any leader. Because it is a total,
	// repeating a flow is harmless, and deliveries in flight count against it.
	UpTo   uint64
	Serial uint64 // names the flow in its Report
	Drain  bool   // give up the credit that no message is left for, and report
	Echo   bool   // report
	// Basic is for the broker's own use: the flow came as basic.credit. Other nodes are not told.
	Basic bool `json:"-"`
}

// Credit limits the number of a consumer's deliveries, whether or not it settles them.
type Credit struct {
	Flow        // the latest; Drain and Echo are cleared by their report
	Sent uint64 // deliveries so far
}

// Activity says whether a consumer is the single active one.
type Activity uint8

// The activities.
const (
	Active Activity = iota + 1
	Standby
)

// Report answers a Flow, or has only an Activity.
type Report struct {
	Flow
	Available uint32   // messages that are known to be ready for the consumer
	Unused    uint64   // credit that a drain has removed
	Activity  Activity // see Consumer.Watches
}

// Left returns the number of deliveries that may still be made. A nil Credit has no limit.
func (c *Credit) Left() uint64 {
	if c == nil {
		return math.MaxUint64
	}
	return c.UpTo - min(c.Sent, c.UpTo)
}

// Asks reports whether a report is outstanding. c may be nil.
func (c *Credit) Asks() bool { return c != nil && (c.Drain || c.Echo) }

// Due reports whether the outstanding report is to be made now. more says whether there may be another message
// for the consumer, and blocked whether its client cannot take one. Only a drain waits for the client.
func (c *Credit) Due(more, blocked bool) bool {
	return c.Asks() && (c.Left() == 0 || !more || blocked && !c.Drain)
}

// Answer returns the outstanding report, and completes a drain.
func (c *Credit) Answer(available uint64) Report {
	r := Report{Flow: c.Flow, Available: uint32(min(available, math.MaxUint32))}
	if c.Drain {
		r.Unused, c.UpTo = c.Left(), c.Sent
	}
	c.Drain, c.Echo = false, false
	return r
}

// CreditChanged acts on a new Flow in the Credit of c.
func (q *Queue) CreditChanged(now int64, c *Consumer, fx *Effects) {
	if c.state == unsubscribed {
		return
	}
	q.noteAsking(c)
	q.rotation.checkLimit(c)
	q.Wake(now, c, fx)
}

// noteAsking lists c for Reports, if it waits for one.
func (q *Queue) noteAsking(c *Consumer) {
	if (c.Credit.Asks() || c.Watches && q.singleActive) && !c.asking {
		c.asking, c.nextAsking, q.asking = true, q.asking, c
	}
}

// Asked reports whether a consumer may be waiting for a report.
func (q *Queue) Asked() bool { return q.asking != nil }

// Reports passes the reports that are due to send. While Asked is true, the broker calls it after each
// operation, once the deliveries are written.
func (q *Queue) Reports(send func(*Consumer, Report)) {
	for link := &q.asking; *link != nil && !q.suspended; {
		c := *link
		q.reportActivity(c, send)
		if c.state != unsubscribed && c.Credit.Asks() {
			if !c.Credit.Due(q.hasMoreFor(c), c.state == gated || c.state == full) {
				link = &c.nextAsking
				continue
			}
			send(c, c.Credit.Answer(uint64(q.availableTo(c))))
			q.rotation.checkLimit(c)
		}
		*link, c.nextAsking, c.asking = c.nextAsking, nil, false
	}
}

func (q *Queue) reportActivity(c *Consumer, send func(*Consumer, Report)) {
	is := Standby
	if c.Active() {
		is = Active
	}
	if c.Watches && q.singleActive && c.state != unsubscribed && c.told != is {
		c.told = is
		send(c, Report{Activity: is})
	}
}

// hasMoreFor reports whether a message may be delivered to c without another publish or settlement.
func (q *Queue) hasMoreFor(c *Consumer) bool {
	pending := q.Requeuing() || q.Purging() && q.ring.count(markBlocked) > 0 // a later step may make one ready
	heldBack := q.Paused() || (q.Throttled() && !c.Browses)
	return c.group != nil && !heldBack && (pending || q.nextFor(c) != 0 || c.view != nil && !c.view.complete())
}

func (q *Queue) availableTo(c *Consumer) (n int) {
	switch {
	case c.group == nil:
	case c.view == nil:
		n = q.Ready()
	default:
		for _, m := range c.view.levels {
			n += m.count(&q.ring, c.Browses)
		}
	}
	return n
}
