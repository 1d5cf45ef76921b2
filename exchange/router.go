package exchange

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

// Router holds the exchanges and bindings of one virtual host. It is safe for concurrent use.
//
// Invariants, checked by Verify: every binding is in its source's index, chain and matcher, and in its
// destination's chain; every destination exchange exists; a queue has a destination exactly while it
// has bindings.
type Router struct {
	generation atomic.Uint64
	env        env
	lookup     func(key []byte) (string, bool) // finds queues; may be nil, see UseQueues
	taps       *Taps                           // may be nil; see UseTaps
	vhost      string

	mu        sync.RWMutex
	exchanges map[string]*node
	dests     destinations
}

// node is an exchange with its bindings.
type node struct {
	x        Exchange
	changes  *atomic.Uint64 // allocated apart, so that a Basis does not keep a removed exchange alive
	match    matcher
	self     *destination // this exchange as a binding destination
	from     chain        // outgoing bindings, in order of creation
	bindings map[identity]*bound
	used     bool // it has had an outgoing binding at some time
	tapped   bool // it has had a tap at some time

	cacheable, history, delays bool // copied from its Type
}

// identity identifies a binding among those of one source.
type identity struct {
	dest      *destination
	key, args string
}

// NewRouter returns a router with no exchanges. The caller adds those that every vhost starts with. The default
// exchange routes even if it has not been added.
func NewRouter() *Router {
	return &Router{
		env:       env{pick: rand.Uint64N, local: func(string) bool { return true }},
		exchanges: map[string]*node{},
		dests:     newDestinations(),
	}
}

// UseQueues sets the function by which the default exchange finds queues. lookup returns the queue's
// existing name string, so that routing need not allocate, and must be safe for concurrent use.
// Without it, every key is taken as a queue name. Call UseQueues before the first Route.
func (r *Router) UseQueues(lookup func(key []byte) (name string, ok bool)) { r.lookup = lookup }

// UseLocality sets the function by which x-local-random exchanges find out whether this node leads a
// queue. It must be safe for concurrent use, and must not call the router. Without it, every queue is
// local. Call UseLocality before the first Put.
func (r *Router) UseLocality(local func(queue string) bool) { r.env.local = local }

// UseStreams sets the function by which a super stream finds out whether a queue is a stream, when that
// is bound. It must not call the router. Call UseStreams before the first Put.
func (r *Router) UseStreams(isStream func(queue string) bool) { r.env.isStream = isStream }

// Generation returns a number that changes whenever a route may have changed. To cache a result, read
// the generation before Route; the result is valid while the generation stays the same.
func (r *Router) Generation() uint64 { return r.generation.Load() }

// Put adds an exchange, or updates the attributes of an existing one and keeps its bindings. x should
// have passed [Validate].
func (r *Router) Put(x Exchange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.exchanges[x.Name]
	if n == nil {
		n = &node{changes: new(atomic.Uint64), self: r.dests.create(ToExchange, x.Name), bindings: map[identity]*bound{}}
		n.self.node = n
		r.exchanges[x.Name] = n
	}
	r.changed(n)
	if n.match != nil && n.x.Type == x.Type && n.x.Arguments.Equal(x.Arguments) {
		n.x = x
		return
	}
	n.rebuild(x, r.env)
	n.tapped = r.taps != nil && n.isTopic() && r.taps.Has(r.vhost, x.Name)
}

// rebuild sets the definition of n to x and builds a new matcher from its bindings.
func (n *node) rebuild(x Exchange, env env) {
	n.x = x
	n.match = noMatch{}
	own, known := TypeNamed(x.Type)
	if known {
		n.match = own.build(x, env)
	}
	inner, _ := x.RoutesAs()
	n.cacheable, n.delays, n.history = own.Cacheable && !x.IsSuperStream(), own.Delays, inner.ReplaysHistory
	for _, b := range n.from.list() {
		n.match.add(b)
	}
}

// Exchange returns the named exchange and whether it exists.
func (r *Router) Exchange(name string) (Exchange, bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if n := r.exchanges[name]; n != nil {
		return n.x, true
	}
	return Exchange{}, false
}

// Replays reports whether an exchange replays its recent messages to new bindings.
func (r *Router) Replays(name string) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	n := r.exchanges[name]
	return n != nil && n.history
}
