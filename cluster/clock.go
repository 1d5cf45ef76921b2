package cluster

import (
	"sync/atomic"
	"time"
)

// clock measures time for whoever relies on a promise that another node keeps for a limited time: a lease,
// a yield. Go's monotonic clock stops while the machine is suspended, and the other node's runs on. Whoever
// gives such a promise uses the monotonic clock, because for the giver it is safe to wait too long.
type clock struct {
	start time.Time
	// uptime reads a clock that counts during suspension. It is nil where time is simulated.
	uptime  func() time.Duration
	startUp time.Duration // uptime at start
	slept   atomic.Int64  // nanoseconds of suspension since start; never falls
}

// clockJitter is the difference between two readings of the clocks that does not count as a suspension.
const clockJitter = 10 * time.Millisecond

func newClock(uptime func() time.Duration) *clock {
	c := &clock{start: time.Now(), uptime: uptime}
	if uptime != nil {
		c.startUp = uptime()
	}
	return c
}

// now returns the time since the clock was made, suspensions included.
func (c *clock) now() time.Duration {
	if c.uptime == nil {
		return time.Since(c.start)
	}
	return c.uptime() - c.startUp
}

// suspended returns for how long the machine has been suspended since the clock was made. The value changes
// only with a suspension.
func (c *clock) suspended() time.Duration {
	now := c.now() // read first, so that being descheduled in between does not look like a suspension
	gap := now - time.Since(c.start)
	for {
		known := time.Duration(c.slept.Load())
		if gap < known+clockJitter {
			return known
		}
		if c.slept.CompareAndSwap(int64(known), int64(gap)) {
			return gap
		}
	}
}

// time converts a reading of now into a time that can be compared with time.Now.
func (c *clock) time(reading time.Duration) time.Time { return c.start.Add(reading - c.suspended()) }
