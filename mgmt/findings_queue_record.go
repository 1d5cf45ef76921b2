package mgmt

import (
	"slices"
	"sync/atomic"

	"amqpd/internal/cluster/meta"
)

// queueRecord is a set of queues about which the findings must remember something through restarts and failovers.
//
// Every node collects the IDs by itself, and stores those that the definitions lack. If two nodes overwrite each other's
// additions, each adds its own again in the next round.
type queueRecord struct {
	recordWorker
	s      *Server
	stored func(*meta.View) []uint64
	store  func(*meta.View, []uint64) []meta.Command

	ids     atomic.Pointer[[]uint64] // sorted, and not changed once published
	settled *meta.View               // the definitions that were last found to have all of ids, or nil
}

// has reports whether a queue was in the set after the last round.
func (r *queueRecord) has(id uint64) bool {
	_, found := slices.BinarySearch(*r.ids.Load(), id)
	return found
}

// update adds queues to the set, and brings the set and the definitions in line with each other.
func (r *queueRecord) update(added []uint64) {
	view := r.s.broker.Definitions()
	if len(added) == 0 && view == r.settled {
		return
	}
	r.publish(view, append(added, *r.ids.Load()...))
	r.settled = nil
	switch commands := r.store(view, *r.ids.Load()); {
	case len(commands) == 0:
		r.settled = view
	case r.s.mayStoreRecords():
		_ = r.s.broker.Apply(meta.Batch{Commands: commands}) // the next round tries again
	}
}

// publish sets r.ids to the given and the stored IDs, without those of deleted queues.
func (r *queueRecord) publish(view *meta.View, ids []uint64) {
	ids = append(ids, r.stored(view)...)
	slices.Sort(ids)
	ids = slices.DeleteFunc(slices.Compact(ids), func(id uint64) bool {
		_, exists := view.QueueByID(id)
		return !exists
	})
	r.ids.Store(&ids)
}
