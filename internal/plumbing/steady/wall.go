package steady

import (
	"sync/atomic"
	"time"
)

// offset is the Skew that Offset last adopted.
var offset atomic.Int64

// Offset returns the milliseconds to add to a steady time to get a time of the wall clock, as clients and backups have
// them. It follows Skew in steps of over Tolerance, so that equal times stay equal, and is 0 while the clocks agree.
func Offset() int64 {
	skew := Skew()
	if skew.Abs() <= Tolerance {
		return 0
	}
	last := time.Duration(offset.Load())
	if (skew - last).Abs() <= Tolerance {
		return last.Milliseconds()
	}
	offset.Store(int64(skew))
	return skew.Milliseconds()
}

// Earliest returns the time in Unix ms that has come whichever of the two clocks is right, given the steady time.
func Earliest(now int64) int64 { return now + min(Offset(), 0) }
