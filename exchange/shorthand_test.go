package exchange

import (
	"iter"
	"maps"
	"slices"
)

// This file has the shorthands that only tests use.

// BindingsFrom yields a snapshot of an exchange's outgoing bindings, in order of creation. The router
// may change during the iteration.
func (r *Router) BindingsFrom(source string) iter.Seq[Binding] {
	return r.list(func() []*bound {
		if n := r.exchanges[source]; n != nil {
			return n.from.list()
		}
		return nil
	})
}

// RemoveQueue removes all bindings to a queue that is being deleted.
func (r *Router) RemoveQueue(name string) Removal {
	r.mu.Lock()
	defer r.mu.Unlock()
	dest := r.dests.queues[name]
	if dest == nil {
		return Removal{}
	}
	return r.unlinkAll(dest.to.list(), nil)
}

// Spent reports whether the exchange is auto-delete and has lost its last binding, so that it should
// be deleted. An exchange that never had a binding is not spent. Call Spent after Unbind; Remove and
// RemoveQueue report spent exchanges in their result.
func (r *Router) Spent(name string) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	n := r.exchanges[name]
	return n != nil && n.spent()
}

// Exchanges yields a snapshot of all exchanges in no particular order. The router may change during
// the iteration.
func (r *Router) Exchanges() iter.Seq[Exchange] {
	return func(yield func(Exchange) bool) {
		r.mu.RLock()
		nodes := slices.Collect(maps.Values(r.exchanges))
		list := make([]Exchange, len(nodes))
		for i, n := range nodes {
			list[i] = n.x
		}
		r.mu.RUnlock()
		for _, x := range list {
			if !yield(x) {
				return
			}
		}
	}
}

// UseRandom replaces the random source of x-random exchanges. pick must return a uniformly distributed
// number below n, which is at least 1, and be safe for concurrent use. Call UseRandom before the first
// Put.
func (r *Router) UseRandom(pick func(n uint64) uint64) { r.env.pick = pick }
