package queue

import "amqpd/internal/policy"

// A queue with a delivery rate spreads its deliveries evenly. After a delivery that leaves no room for another, the queue closes its
// rotation until the next one is due. Meanwhile the queue behaves as if no consumer had room: messages expire and overflow as
// usual, and Get finds nothing. Nothing of this is logged or replicated, so a new leader begins without a saved burst.

const millisecond = 1_000_000 // ns

// catchUp is how far deliveries may fall behind their schedule and still be made up for. Timers fire late, so without this margin a queue
// would stay below its rate. It also bounds a burst: that is one message, or the messages of 10 ms if those are more.
const catchUp = 10*millisecond - 1

// pace is the Unix time in nanoseconds at which the next delivery is due. It is 0 before the first delivery.
type pace int64

func nanoseconds(ms int64) pace { return pace(ms * millisecond) }

// allows reports whether a delivery may be made now.
func (p pace) allows(now int64) bool { return p <= nanoseconds(now) }

// after returns the pace after a delivery.
func (p pace) after(now int64, interval int64) pace {
	if p == 0 {
		p = nanoseconds(now)
	}
	return max(p, nanoseconds(now)-pace(catchUp)) + pace(interval)
}

// within returns the pace after the interval has changed, so that a higher rate need not wait for the end of the old interval.
func (p pace) within(now int64, interval int64) pace {
	return min(p, nanoseconds(now)+pace(interval))
}

// deadline returns the first millisecond that allows a delivery.
func (p pace) deadline() int64 {
	return (int64(p) + millisecond - 1) / millisecond
}

// rate is the state of a queue that has a delivery rate.
type rate struct {
	interval int64 // in ns
	next     pace
}

// setRate applies the queue's setting. The caller must dispatch if the queue was Throttled.
func (q *Queue) setRate(now int64, to policy.Rate) {
	if to.Count == 0 {
		q.rate = nil
		q.rotation.stop(byRate, false)
		return
	}
	if q.rate == nil {
		q.rate = new(rate)
	}
	q.rate.interval = to.Interval()
	q.rate.next = q.rate.next.within(now, q.rate.interval)
}

// restartRate forgets the earlier deliveries, when the queue stops being the leader.
func (q *Queue) restartRate() {
	if q.rate != nil {
		q.rate.next = 0
		q.rotation.stop(byRate, false)
	}
}

// spendRate counts a delivery against the queue's rate, if it has one.
func (q *Queue) spendRate(now int64) {
	if q.rate != nil {
		q.rate.next = q.rate.next.after(now, q.rate.interval)
		q.rotation.stop(byRate, !q.rate.next.allows(now))
	}
}

// followRates ends the waits for the rate of the queue, and for the rates of its keys, that are due. REQUIRES: enter.
func (q *Queue) followRates(now int64) {
	if q.Throttled() && q.rate.next.allows(now) {
		q.rotation.stop(byRate, false)
	}
	if q.isFair() {
		q.chooseTurn()
	}
}

// Throttled reports whether the queue's delivery rate allows no delivery until the next Tick.
func (q *Queue) Throttled() bool { return q.rotation.stops&byRate != 0 }

// rateDeadline is the part of Deadline that concerns the rates of the queue and of its keys.
func (q *Queue) rateDeadline() (due int64) {
	if q.Throttled() {
		due = q.rate.next.deadline()
	}
	if q.isFair() && len(q.tables.fair.resting) > 0 {
		due = sooner(due, q.tables.fair.resting[0].key.pace.deadline())
	}
	return due
}

// nextBrowser returns a browser that has room while the rate holds the consumers back, or nil. It becomes the first in its line.
// A browser gets only copies, which the rate does not count.
func (q *Queue) nextBrowser() *Consumer {
	if q.rotation.stops != byRate {
		return nil
	}
	for _, c := range q.ring.views.browsers {
		if c.state == waiting {
			c.group.line.moveToFront(c)
			return c
		}
	}
	return nil
}
