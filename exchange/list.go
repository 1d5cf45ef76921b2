package exchange

import "iter"

// BindingsTo yields a snapshot of the bindings to a queue or exchange, in order of creation. The
// router may change during the iteration. The implicit binding from the default exchange is not
// included.
func (r *Router) BindingsTo(kind DestinationKind, name string) iter.Seq[Binding] {
	return r.list(func() []*bound {
		if dest := r.findDestination(kind, name); dest != nil {
			return dest.to.list()
		}
		return nil
	})
}

// list calls collect under the lock and yields the result after unlocking.
func (r *Router) list(collect func() []*bound) iter.Seq[Binding] {
	return func(yield func(Binding) bool) {
		r.mu.RLock()
		found := collect()
		r.mu.RUnlock()
		for _, b := range found {
			if !yield(b.binding()) {
				return
			}
		}
	}
}
