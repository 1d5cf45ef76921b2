package exchange

import (
	"fmt"
	"slices"
)

// Route stores in res the queues that receive a message published to exchange x, without duplicates
// (amqp-behaviour §3.5). It follows exchange-to-exchange bindings and visits each exchange once. An
// exchange with no matching binding passes the message to its alternate.
//
// If a CC or BCC header is not an array, the error is an *amqp.Error with RabbitMQ's text for
// basic.publish. If x does not exist, the error wraps [ErrNoExchange]. After an error res is empty.
// The caller must check whether x is internal.
func (r *Router) Route(x string, m *Message, res *Result) error {
	res.reset()
	cc, bcc, refused := m.senderKeys()
	if refused != nil {
		res.Cacheable = false
		return refused
	}
	res.setKeys(m, cc, bcc)
	defer res.dropKeys()
	if x == "" {
		r.routeDefault(res)
		return nil
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	start := r.exchanges[x]
	if start == nil {
		res.Cacheable = false
		return fmt.Errorf("%w: %q", ErrNoExchange, x)
	}
	res.visit(start)
	for len(res.pending) > 0 {
		last := len(res.pending) - 1
		n := res.pending[last]
		res.pending[last] = nil // do not keep a removed exchange alive
		res.pending = res.pending[:last]
		r.routeFrom(n, m, res)
	}
	return nil
}

// routeFrom adds the matching destinations of one exchange to res.
func (r *Router) routeFrom(n *node, m *Message, res *Result) {
	before := res.hits
	res.dependOn(n.changes)
	res.Cacheable = res.Cacheable && n.cacheable
	if n.delays {
		if ms, ok := Delay(m.Headers); ok {
			res.Holds = append(res.Holds, Hold{Exchange: n.x.Name, Milliseconds: ms})
			if !res.explains {
				return // bindings and the alternate are evaluated after the delay
			}
		}
	}
	if n.history && WantsHistory(m.Headers) {
		res.History = append(res.History, n.x.Name)
	}
	n.match.match(m, res.keys, res)
	if n.tapped {
		r.routeTapped(n, res.hits > before, res)
	} else if res.hits == before {
		r.routeAlternate(n, res)
	}
}

// routeAlternate passes the message to the alternate exchange of n, if that exists.
func (r *Router) routeAlternate(n *node, res *Result) {
	if n.x.Alternate == "" {
		return
	}
	if alternate := r.exchanges[n.x.Alternate]; alternate != nil {
		res.visit(alternate)
	} else {
		res.dependOn(&r.generation) // any change may be its declaration
	}
}

// routeDefault treats each key as the name of a queue, to which the default
// exchange has an implicit binding.
func (r *Router) routeDefault(res *Result) {
	res.Cacheable = false // the result depends on which queues exist
	for _, key := range res.keys {
		if r.lookup == nil {
			res.Queues = append(res.Queues, string(key))
		} else if name, ok := r.lookup(key); ok {
			res.Queues = append(res.Queues, name)
		}
	}
	if len(res.keys) > 1 {
		slices.Sort(res.Queues)
		res.Queues = slices.Compact(res.Queues)
	}
}
