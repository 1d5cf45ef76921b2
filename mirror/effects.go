package mirror

import "amqpd/internal/cluster/meta"

// Waiter is an opaque value that identifies a caller waiting for replication.
type Waiter any

// Effects lists the actions that a Leader requests from its caller. Operations append to it, and Reset
// clears it.
type Effects struct {
	// Done lists the waiters whose data is now replicated.
	Done []Waiter
	// Wake is the set of nodes for which Part has data. Settlements alone may be delayed for batching. The nodes
	// in Urgent must get their data now, and sync the lazy parts that they have.
	Wake, Urgent meta.NodeSet
	// Committed means that the nodes in Wake need a stream's new commit, which their readers wait for.
	Committed bool
	// Horizon, if not 0, must be logged for the queue with Store.Delivered.
	Horizon uint64
	// InSync and Moves list the in-sync changes and leader moves to propose to the controller. The
	// Leader repeats them until the placement's version changes.
	InSync []meta.InSyncChange
	Moves  []meta.LeadMove
}

// Reset clears f and keeps its memory.
func (f *Effects) Reset() {
	clear(f.Done)
	*f = Effects{Done: f.Done[:0], InSync: f.InSync[:0], Moves: f.Moves[:0]}
}
