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

	// What the last jump of the wall clock, or else the start of the process, has left.
	wall     int64         // the wall clock's time at start, in Unix ns, had it jumped before that
	jumpedAt int64         // by the wall clock, in Unix ns
	slept    time.Duration // the result of suspended that base includes
}

// current is nil until the first reading, which lets a simulation start the clock in its own time.
var current atomic.Pointer[segment]

func load() *segment {
	if current.Load() == nil {
		now := time.Now()
		current.CompareAndSwap(nil, &segment{start: now, base: now.UnixNano(), wall: now.UnixNano(), jumpedAt: now.UnixNano(), slept: suspended()})
	}
	return current.Load()
}

// after returns the steady time in Unix ns when elapsed has passed since the start.
func (s *segment) after(elapsed time.Duration) int64 {
	most := elapsed.Abs() / slewDivisor
	return s.base + int64(elapsed+min(max(s.slew, -most), most))
}

// read returns the time, and the segment that applies to it. A suspend shows as a jump of the wall clock, and is added before
// the first reading after it. Added later, it would age the messages that have arrived since the wake.
func read() (*segment, time.Time) {
	for {
		s, now := load(), time.Now()
		jump := time.Duration(now.UnixNano()-s.wall) - now.Sub(s.start)
		if jump.Abs() <= Tolerance {
			return s, now
		}
		next := *s
		next.wall += int64(jump)
		next.jumpedAt = now.UnixNano()
		if asleep := suspended() - s.slept; asleep > Tolerance {
			next.base += int64(asleep)
			next.slept += asleep
		}
		current.CompareAndSwap(s, &next)
	}
}

// Now returns the steady time. Compare it only with other steady times, and not by time.Since or time.Until.
func Now() time.Time {
	s, now := read()
	return time.Unix(0, s.after(now.Sub(s.start)))
}

// Skew returns how far the wall clock is ahead of Now.
func Skew() time.Duration {
	s, now := read()
	return time.Duration(now.UnixNano() - s.after(now.Sub(s.start)))
}

// Follow steers the clock towards a wall clock that differs for long, until ctx ends.
func Follow(ctx context.Context) {
	var f follower
	for tick := time.Tick(followInterval); ; {
		select {
		case <-tick:
		case <-ctx.Done():
			return
		}
		slew := f.next(Skew())
		if slew != 0 {
			adjust(slew)
		}
	}
}

// adjust adds slew to the clock gradually.
func adjust(slew time.Duration) {
	for done := false; !done; {
		s, now := read()
		next, elapsed := *s, now.Sub(s.start)
		next.start, next.base, next.slew = now, s.after(elapsed), slew
		next.wall += int64(elapsed)
		done = current.CompareAndSwap(s, &next)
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
