package exchange

import (
	"fmt"

	"amqpd/amqp"
)

// Bind adds a binding and reports whether it is new. Adding an existing binding changes nothing. If
// the source is the default exchange or its type rejects the binding, the error is an *amqp.Error with
// RabbitMQ's text for queue.bind or exchange.bind. If the source or destination exchange does not
// exist, the error wraps [ErrNoExchange]. Bind does not check that a destination queue exists.
func (r *Router) Bind(b Binding) (added bool, err error) {
	if b.Source == "" || b.To == ToExchange && b.Destination == "" {
		return false, OnDefault(bindMethod(b))
	}
	args := newArguments(b.Arguments)
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.exchanges[b.Source]
	if n == nil {
		return false, fmt.Errorf("%w: %q", ErrNoExchange, b.Source)
	}
	if refused := ValidateBinding(n.x, b, bindMethod(b)); refused != nil {
		return false, refused
	}
	if b.To == ToExchange && r.exchanges[b.Destination] == nil {
		return false, fmt.Errorf("%w: %q", ErrNoExchange, b.Destination)
	}
	if r.find(b, args) != nil {
		return false, nil
	}
	made := &bound{source: n, key: b.Key, args: args}
	if b.To == ToExchange {
		made.dest = r.exchanges[b.Destination].self
	} else {
		made.dest = r.dests.queue(b.Destination)
	}
	n.bindings[made.identity()] = made
	n.from.push(made)
	made.dest.to.push(made)
	n.match.add(made)
	n.used = true
	r.changed(n)
	return true, nil
}

func (b *bound) identity() identity { return identity{b.dest, b.key, b.canonical()} }

// Has reports whether the binding exists.
func (r *Router) Has(b Binding) bool {
	args := newArguments(b.Arguments)
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.find(b, args) != nil
}

// find returns the stored binding that is identical to b, or nil.
func (r *Router) find(b Binding, args *arguments) *bound {
	n, dest := r.exchanges[b.Source], r.findDestination(b.To, b.Destination)
	if n == nil || dest == nil {
		return nil
	}
	id := identity{dest: dest, key: b.Key}
	if args != nil {
		id.args = args.canonical
	}
	return n.bindings[id]
}

// findDestination returns the destination for an existing exchange or a bound queue, or nil.
func (r *Router) findDestination(kind DestinationKind, name string) *destination {
	if kind == ToQueue {
		return r.dests.queues[name]
	}
	if n := r.exchanges[name]; n != nil {
		return n.self
	}
	return nil
}

// Unbind removes a binding and reports whether it existed. The caller should then check [Router.Spent]
// for the source.
func (r *Router) Unbind(b Binding) (removed bool) {
	args := newArguments(b.Arguments)
	r.mu.Lock()
	defer r.mu.Unlock()
	have := r.find(b, args)
	if have == nil {
		return false
	}
	r.unlink(have)
	return true
}

// unlink removes a binding from the matcher, the index and both chains.
func (r *Router) unlink(b *bound) {
	b.source.match.remove(b)
	delete(b.source.bindings, b.identity())
	b.source.from.remove(b)
	b.dest.to.remove(b)
	r.dests.release(b.dest)
	r.changed(b.source)
}

// bindMethod returns queue.bind or exchange.bind, depending on b's destination.
func bindMethod(b Binding) amqp.MethodID {
	if b.To == ToExchange {
		return amqp.MethodExchangeBind
	}
	return amqp.MethodQueueBind
}
