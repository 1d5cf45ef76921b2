package exchange

import (
	"slices"
	"sync/atomic"
)

// Basis records the exchanges that a route has passed, so that a cached route can outlast changes to others.
type Basis struct {
	first reading // most routes have only one, and so need no allocation
	rest  []reading
}

// reading is the value that a counter of changes had during a route.
type reading struct {
	counter *atomic.Uint64
	value   uint64
}

func (r reading) outdated() bool { return r.counter != nil && r.counter.Load() != r.value }

// Basis returns the basis of the last route. That of the default exchange is empty.
func (r *Result) Basis() Basis {
	if len(r.readings) == 0 {
		return Basis{}
	}
	return Basis{r.readings[0], slices.Clone(r.readings[1:])}
}

// Outdated reports whether one of the exchanges or their bindings has changed. It takes no lock, and is true by the time
// that [Router.Generation] shows the change.
func (b *Basis) Outdated() bool {
	return b.first.outdated() || slices.ContainsFunc(b.rest, reading.outdated)
}

// dependOn adds a counter to the route's basis.
func (r *Result) dependOn(counter *atomic.Uint64) {
	r.readings = append(r.readings, reading{counter, counter.Load()})
}

// changed outdates the routes through n. REQUIRES mu.
func (r *Router) changed(n *node) {
	n.changes.Add(1)
	r.generation.Add(1)
}
