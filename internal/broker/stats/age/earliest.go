package age

import (
	"maps"
	"slices"
	"sync"
)

// Earliest remembers each queue's oldest message, so that the oldest of all is found without visiting idle queues. The
// zero value is empty. It is safe for concurrent use, and its lock is a leaf.
type Earliest struct {
	mu         sync.Mutex
	arrivals   map[uint64]int64 // by queue ID
	delivering map[uint64]bool
	least      int64 // of arrivals, or 0 if that must be searched
}

// Set records when a queue's oldest message arrived, or 0 if it has none, and whether consumers hold any.
func (e *Earliest) Set(queue uint64, arrival int64, delivering bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.arrivals == nil {
		e.arrivals, e.delivering = map[uint64]int64{}, map[uint64]bool{}
	}
	if e.arrivals[queue] == e.least && arrival != e.least {
		e.least = 0
	}
	delete(e.arrivals, queue)
	delete(e.delivering, queue)
	if arrival != 0 {
		e.arrivals[queue], e.least = arrival, min(e.least, arrival)
	}
	if delivering {
		e.delivering[queue] = true
	}
}

// Arrival returns the earliest arrival, or 0 if there is none.
func (e *Earliest) Arrival() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.least == 0 {
		for _, at := range e.arrivals {
			e.least = Earlier(e.least, at)
		}
	}
	return e.least
}

// Delivering returns the IDs of the queues whose consumers hold messages.
func (e *Earliest) Delivering() []uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Keys(e.delivering))
}
