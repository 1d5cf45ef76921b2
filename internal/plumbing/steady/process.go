package steady

import (
	"sync/atomic"
	"time"
)

// Reading is what the clocks show at one instant. It is stored, as JSON.
type Reading struct {
	Steady, Wall int64         // in Unix ns
	Boot         string        // identifies the boot of the machine, or is "" if that is unknown
	Uptime       time.Duration // since that boot, including sleep
}

// Skew returns how far the wall clock was ahead of the steady one.
func (r Reading) Skew() time.Duration { return time.Duration(r.Wall - r.Steady) }

// Process is the clock of this process, for the code that sets it when a node starts.
type Process struct{}

var claimed atomic.Bool

// Claim returns true once. Later callers share a clock that is in use.
func (Process) Claim() bool { return !claimed.Swap(true) }

// Read reads the clocks.
func (Process) Read() Reading {
	id, uptime := boot()
	s, now := read()
	return Reading{Steady: s.after(now.Sub(s.start)), Wall: now.UnixNano(), Boot: id, Uptime: uptime}
}

// Step moves the clock at once. It reads no clock, so the opposite step undoes it to the nanosecond.
func (Process) Step(by time.Duration) {
	for done := false; !done; {
		s := load()
		next := *s
		next.base += int64(by)
		done = current.CompareAndSwap(s, &next)
	}
}
