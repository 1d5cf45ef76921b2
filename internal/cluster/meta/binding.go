package meta

import (
	"cmp"
	"iter"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/policy"
)

// Destination types of a binding.
const (
	destinationQueue    = "queue"
	destinationExchange = "exchange"
)

// Binding routes from an exchange to a queue or another exchange. Two bindings are equal if their
// source, destination, key and arguments are. The order of the arguments is ignored, but their types
// matter (amqp-behaviour §3.4). The state does not contain the implicit bindings of the default
// exchange.
type Binding struct {
	Vhost, Source, Destination string
	DestinationType            string // "queue" or "exchange"
	Key                        string
	Arguments                  amqp.Table

	arguments string // Arguments.Canonical(), part of the identity
	durable   bool   // both ends are durable
}

// Durable reports whether the binding survives a restart, which requires both ends to be durable. It
// is valid only for bindings obtained from a State.
func (b *Binding) Durable() bool { return b.durable }

func (b *Binding) code(c *coder) {
	c.name(&b.Vhost)
	c.name(&b.Source)
	c.name(&b.DestinationType)
	c.name(&b.Destination)
	c.str(&b.Key)
	c.table(&b.Arguments)
}

// lessBySource orders the bindings of a virtual host by source exchange first.
func lessBySource(a, b *Binding) bool {
	if a.Source != b.Source {
		return a.Source < b.Source
	}
	if a.DestinationType != b.DestinationType {
		return a.DestinationType < b.DestinationType
	}
	if a.Destination != b.Destination {
		return a.Destination < b.Destination
	}
	return lessByKey(a, b)
}

// lessByDestination orders the bindings of a virtual host by destination first.
func lessByDestination(a, b *Binding) bool {
	if a.Destination != b.Destination {
		return a.Destination < b.Destination
	}
	if a.DestinationType != b.DestinationType {
		return a.DestinationType < b.DestinationType
	}
	if a.Source != b.Source {
		return a.Source < b.Source
	}
	return lessByKey(a, b)
}

func lessByKey(a, b *Binding) bool {
	if a.Key != b.Key {
		return a.Key < b.Key
	}
	return a.arguments < b.arguments
}

// NullKey is the routing key of a binding created over HTTP with a null key. RabbitMQ distinguishes
// that from "null" and displays it as null. NullKey is not valid UTF-8, so it matches no message.
const NullKey = "\xffnull"

// Bind adds a binding. Adding an existing binding does nothing and is not an error. It fails with
// ErrNotFound if the virtual host, source or destination is missing (checked in that order),
// ErrReserved if either end is the default exchange, and ErrInvalid for an unknown destination type.
type Bind struct{ Binding Binding }

// BindLongKey is Bind for a key of up to MaxLongKey bytes, as MQTT has. It is a command of its own because
// earlier releases refuse such a key, and all nodes must get the same result.
type BindLongKey struct{ Binding Binding }

// NewBind returns a BindLongKey if b leads to a queue and has a long key, and otherwise a Bind.
func NewBind(b Binding) Command {
	if len(b.Key) > policy.MaxName && b.DestinationType == destinationQueue {
		return BindLongKey{b}
	}
	return Bind{b}
}

// Unbind removes a binding and, recursively, any auto-delete exchange that loses its last binding. It
// fails with ErrNotFound if the virtual host, an end or the binding is missing, and ErrReserved if
// either end is the default exchange.
type Unbind struct{ Binding Binding }

func (c Bind) code(k *coder) Command   { c.Binding.code(k); return c }
func (c Unbind) code(k *coder) Command { c.Binding.code(k); return c }

func (c BindLongKey) code(k *coder) Command { c.Binding.code(k); return c }

func (c Bind) apply(t *txn) error {
	key := c.Binding.Key
	if key == NullKey {
		key = ""
	}
	return t.bind(c.Binding, nameFits("routing key", c.Binding.Vhost, key))
}

func (c BindLongKey) apply(t *txn) error {
	return t.bind(c.Binding, CheckLongKey(c.Binding.Vhost, c.Binding.Key))
}

// bind adds a binding. badKey is why its key is refused if the binding is new, or nil.
func (t *txn) bind(b Binding, badKey error) error {
	v, err := t.resolve(&b)
	if err != nil {
		return err
	}
	if _, ok := v.bySource.items.Get(&b); ok {
		return nil
	}
	if err := cmp.Or(badKey, argumentsFit("binding", b.Vhost, b.Key, b.Arguments)); err != nil {
		return err
	}
	v.bySource.put(t.owner, &b)
	v.byDestination.put(t.owner, &b)
	t.result.Created = true
	t.result.Added.Bindings = append(t.result.Added.Bindings, &b)
	if b.durable {
		t.store(bindingKey(&b), &b)
	}
	return nil
}

func (c Unbind) apply(t *txn) error {
	wanted := c.Binding
	v, err := t.resolve(&wanted)
	if err != nil {
		return err
	}
	b, ok := v.bySource.items.Get(&wanted)
	if !ok {
		return &Error{Err: ErrNotFound, Kind: "binding", Vhost: wanted.Vhost, Name: wanted.Key}
	}
	gone := []*Binding{b}
	t.dropBindings(v, gone)
	t.dropOrphans(v, gone)
	return nil
}

func (t *txn) resolve(b *Binding) (*vhostState, error) {
	v, ok := t.vhost(b.Vhost)
	if !ok {
		return nil, noVhost(b.Vhost)
	}
	return v, v.resolve(b)
}

// resolve checks that both ends of b exist and fills in its derived fields. It makes b share the ends'
// name strings, which saves memory with many bindings.
func (v *vhostState) resolve(b *Binding) error {
	toExchange := b.DestinationType == destinationExchange
	switch {
	case !toExchange && b.DestinationType != destinationQueue:
		return &Error{Err: ErrInvalid, Kind: "binding", Vhost: b.Vhost, Name: b.Key}
	case b.Source == "" || toExchange && b.Destination == "":
		return &Error{Err: ErrReserved, Kind: "exchange", Vhost: b.Vhost, Name: ""}
	}
	source, ok := v.exchanges.get(b.Source)
	if !ok {
		return noExchange(b.Vhost, b.Source)
	}
	if toExchange {
		x, ok := v.exchanges.get(b.Destination)
		if !ok {
			return noExchange(b.Vhost, b.Destination)
		}
		b.DestinationType, b.Destination = destinationExchange, x.Name
		b.durable = source.Durable && x.Durable
	} else {
		q, ok := v.queues.get(b.Destination)
		if !ok {
			return noQueue(b.Vhost, b.Destination)
		}
		b.DestinationType, b.Destination = destinationQueue, q.Name
		b.durable = source.Durable && q.Durable
	}
	b.Vhost, b.Source = v.info.Name, source.Name
	b.arguments = b.Arguments.Canonical()
	return nil
}

func (t *txn) dropBindings(v *vhostState, gone []*Binding) {
	for _, b := range gone {
		v.bySource.remove(t.owner, b)
		v.byDestination.remove(t.owner, b)
		if b.durable {
			t.forget(bindingKey(b))
		}
	}
	t.result.Removed.Bindings = append(t.result.Removed.Bindings, gone...)
}

// bindingsFrom iterates over the bindings from an exchange, ordered by destination type, destination
// and key.
func (v *vhostState) bindingsFrom(source string) iter.Seq[*Binding] {
	return func(yield func(*Binding) bool) {
		for b := range v.bySource.from(&Binding{Source: source}) {
			if b.Source != source || !yield(b) {
				return
			}
		}
	}
}

// bindingsTo iterates over the bindings to a queue or exchange, ordered by source and key.
func (v *vhostState) bindingsTo(kind, destination string) iter.Seq[*Binding] {
	return func(yield func(*Binding) bool) {
		for b := range v.byDestination.from(&Binding{DestinationType: kind, Destination: destination}) {
			if b.Destination != destination || b.DestinationType != kind || !yield(b) {
				return
			}
		}
	}
}

// isSource reports whether an exchange is the source of a binding.
func (v *vhostState) isSource(exchange string) bool {
	for range v.bindingsFrom(exchange) {
		return true
	}
	return false
}

// collect copies bindings into a slice, so that their tree can be modified.
func collect(bindings iter.Seq[*Binding]) []*Binding { return slices.Collect(bindings) }
