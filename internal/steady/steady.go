package steady

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	// followInterval is the time between two comparisons with the wall clock.
	followInterval = time.Minute
	// followAfter is how long a difference must last to count as a correction.
	followAfter = time.Hour
	// slewDivisor limits the error of a duration during a correction to one part in so many.
	slewDivisor = 100
	// Tolerance is the largest difference from the wall clock that is left alone.
	Tolerance = time.Second
)

// segment maps the monotonic clock to steady time from one instant on. It is immutable.
type segment struct {
	start time.Time     // for its monotonic reading
	base  int64         // steady time at start, in Unix ns
	slew  time.Duration // to be added gradually
}

// current is nil until the first reading, which lets a simulation start the clock in its own time.
var current atomic.Pointer[segment]

func load() *segment {
	if current.Load() == nil {
		now := time.Now()
		current.CompareAndSwap(nil, &segment{start: now, base: now.UnixNano()})
	}
	return current.Load()
}

// after returns the steady time in Unix ns when elapsed has passed since the start.
func (s *segment) after(elapsed time.Duration) int64 {
	most := elapsed.Abs() / slewDivisor
	return s.base + int64(elapsed+min(max(s.slew, -most), most))
}

// Now returns the steady time. Compare it only with other steady times, and not by time.Since or time.Until.
func Now() time.Time {
	s := load()
	return time.Unix(0, s.after(time.Since(s.start)))
}

// Skew returns how far the wall clock is ahead of Now.
func Skew() time.Duration {
	s, now := load(), time.Now()
	return time.Duration(now.UnixNano() - s.after(now.Sub(s.start)))
}

// Follow steers the clock towards a wall clock that differs for long, until ctx ends.
func Follow(ctx context.Context) {
	var f follower
	slept := suspended()
	for tick := time.Tick(followInterval); ; {
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
		if asleep := suspended() - slept; asleep > Tolerance { // that time has really passed
			slept += asleep
			adjust(min(asleep, max(Skew(), 0)), 0)
		}
		slew := f.next(Skew())
		if slew != 0 {
			adjust(0, slew)
		}
	}
}

// adjust adds step to the clock at once, and slew gradually.
func adjust(step, slew time.Duration) {
	for done := false; !done; {
		s, now := load(), time.Now()
		done = current.CompareAndSwap(s, &segment{start: now, base: s.after(now.Sub(s.start)) + int64(step), slew: slew})
	}
}

// follower tells a correction of the wall clock from a passing error.
type follower struct{ lasted time.Duration }

// next returns the adjustment for the next followInterval.
func (f *follower) next(skew time.Duration) time.Duration {
	f.lasted += followInterval
	if skew.Abs() <= Tolerance {
		f.lasted = 0
	}
	if f.lasted < followAfter {
		return 0
	}
	const most = followInterval / slewDivisor
	return min(max(skew, -most), most)
}
