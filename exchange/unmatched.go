package exchange

import "slices"

// maxUnmatchedBindings limits the work of UnmatchedKeys, which a page of the console asks for every few seconds.
const maxUnmatchedBindings = 10_000

// UnmatchedKeys returns, sorted, the binding keys of an exchange that have matched no message on this router. Such a key is
// often misspelt. The list is empty unless the exchange is of the type direct or topic, and has at most 10,000 bindings.
func (r *Router) UnmatchedKeys(exchange string) (keys []string) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	n := r.exchanges[exchange]
	if n == nil || len(n.bindings) > maxUnmatchedBindings {
		return nil
	}
	var targetsOf func(key string) *targets
	switch m := n.match.(type) {
	case *direct:
		targetsOf = func(key string) *targets { return m.keys[key] }
	case *topic:
		targetsOf = func(key string) *targets {
			at, _ := m.patterns.find(key) // each binding has its pattern
			return m.patterns.nodes[at].leaf
		}
	default:
		return nil
	}
	for _, b := range n.from.list() {
		if !targetsOf(b.key).matched.Load() {
			keys = append(keys, b.key)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
