package cluster

import (
	"sync/atomic"
	"time"
)

// clock measures time for a node that relies on a time-limited promise from another node, such as a
// lease or a yield. Go's monotonic clock stops while the machine is suspended, but the other node's
// clock keeps running. The node that makes the promise uses the monotonic clock, because waiting too
// long is safe on that side.
type clock struct {
	start time.Time
	// uptime reads a clock that runs during suspension. It is nil when time is simulated.
	uptime  func() time.Duration
	startUp time.Duration // uptime at start
	slept   atomic.Int64  // nanoseconds suspended since start; never decreases
}

// clockJitter is the largest difference between the two clocks that is not treated as a suspension.
const clockJitter = 10 * time.Millisecond

func newClock(uptime func() time.Duration) *clock {
	c := &clock{start: time.Now(), uptime: uptime}
	if uptime != nil {
		c.startUp = uptime()
	}
	return c
}

// now returns the time since the clock was created, including suspensions.
func (c *clock) now() time.Duration {
	if c.uptime == nil {
		return time.Since(c.start)
	}
	return c.uptime() - c.startUp
}

// suspended returns the total time that the machine has been suspended since the clock was created.
// The value changes only after a suspension.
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

// time converts a result of now into a time that is comparable with time.Now.
func (c *clock) time(reading time.Duration) time.Time { return c.start.Add(reading - c.suspended()) }
