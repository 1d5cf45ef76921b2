package standby

import (
	"sync"
	"time"
)

// clockTolerance is how far two clocks may differ and still agree.
const clockTolerance = 5 * time.Second

// clock dates the points. People choose a point by its time, and the standby removes points by their age, so a jump of this
// machine's clock must reach neither.
//
// A point normally has the time of this machine. But each round also brings the primary's time, and the monotonic clock says
// how much time has passed since the previous round. If this machine's clock is the odd one out, the points follow the
// primary's clock until the two machines agree again.
type clock struct {
	mu     sync.Mutex
	last   time.Time     // guarded by mu: the time of the latest round, or of the newest point; zero if there is none
	lastAt time.Time     // guarded by mu: when last was set, by the monotonic clock; zero until the first round
	ahead  time.Duration // guarded by mu: by how much last was ahead of the primary's time
}

// date returns the time of a round, and whether this machine's clock has jumped. wall is this machine's time, and primary
// the time at which the primary began its answer.
func (c *clock) date(wall, primary time.Time) (date time.Time, hasJumped bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	date = wall.Round(0) // without its monotonic reading, which would hide a jump
	expected := c.last
	if !c.lastAt.IsZero() {
		expected = c.last.Add(time.Since(c.lastAt))
	}
	byPrimary := primary.Add(c.ahead)
	machinesAgree := date.Sub(primary).Abs() <= clockTolerance
	hasJumped = !machinesAgree && !c.last.IsZero() && date.Sub(expected).Abs()-clockTolerance > byPrimary.Sub(expected).Abs()
	if hasJumped {
		date = byPrimary
	}
	// --at takes milliseconds, so the points of a clock that is only a little unsteady get ascending whole milliseconds.
	date = date.Truncate(time.Millisecond).Add(time.Millisecond)
	if !date.After(c.last) && c.last.Sub(date) <= clockTolerance {
		date = c.last.Add(time.Millisecond)
	}
	if !hasJumped {
		c.ahead = wall.Sub(primary)
	}
	c.last, c.lastAt = date, time.Now()
	return date, hasJumped
}

// now returns the time that a round would get now.
func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lastAt.IsZero() {
		return time.Now().Round(0)
	}
	return c.last.Add(time.Since(c.lastAt))
}

// aheadOfPrimary returns the usual difference between the two machines' clocks, which the next process of the standby needs.
func (c *clock) aheadOfPrimary() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ahead
}
