package timer

import (
	"amqpd/internal/plumbing/steady"
)

// Batches provides the batch that timers and tasks work on.
type Batches[B any] interface {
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

// NoBatch is the batch of work that needs none.
type NoBatch struct{}

// Unbatched is the Batches for such work.
var Unbatched Batches[NoBatch] = clockOnly{}

type clockOnly struct{}

func (clockOnly) Acquire() NoBatch  { return NoBatch{} }
func (clockOnly) Release(NoBatch)   {}
func (clockOnly) Tick(NoBatch)      {}
func (clockOnly) Now(NoBatch) int64 { return steady.Now().UnixMilli() }
func (clockOnly) End(NoBatch)       {}
func (clockOnly) Pace()             {}
