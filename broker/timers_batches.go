package broker

import "time"

// batchSource provides the batch that timers and tasks work on.
type batchSource[B any] interface {
	Acquire() B
	// Release ends the batch and takes it back.
	Release(B)
	// Tick updates the batch's clock, and Now returns it in unix ms.
	Tick(B)
	Now(B) int64
	// End completes the work so far. The batch stays usable.
	End(B)
	// Pace is called between two batches of timers, and may wait.
	Pace()
}

// noBatch is the batch of work that needs none.
type noBatch struct{}

// unbatched is the batchSource for such work.
var unbatched batchSource[noBatch] = clockOnly{}

type clockOnly struct{}

func (clockOnly) Acquire() noBatch  { return noBatch{} }
func (clockOnly) Release(noBatch)   {}
func (clockOnly) Tick(noBatch)      {}
func (clockOnly) Now(noBatch) int64 { return time.Now().UnixMilli() }
func (clockOnly) End(noBatch)       {}
func (clockOnly) Pace()             {}
