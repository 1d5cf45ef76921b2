package meta

import (
	"cmp"
	"strings"

	"amqpd/amqp"
)

// Exchange is the definition of an exchange.
type Exchange struct {
	Vhost, Name, Type             string
	Durable, AutoDelete, Internal bool
	Arguments                     amqp.Table

	// ID identifies an exchange that stores messages itself in the message store, and is 0 for all
	// other types. The state machine assigns it and never reuses it for another exchange or queue,
	// even one with the same name.
	ID uint64
}

// delayedMessage is the exchange type that stores messages itself.
const delayedMessage = "x-delayed-message"

func (x *Exchange) code(c *coder) {
	c.name(&x.Vhost)
	c.str(&x.Name)
	c.str(&x.Type)
	c.boolean(&x.Durable)
	c.boolean(&x.AutoDelete)
	c.boolean(&x.Internal)
	c.table(&x.Arguments)
	if x.Type == delayedMessage {
		c.uint64(&x.ID)
	}
}

// PutExchange declares an exchange. The ID in the command is ignored and assigned by the state
// machine. It fails with ErrNotFound if the virtual host is missing, and ErrExists if the name is
// taken. Rejecting names with the prefix "amq." is left to the broker.
type PutExchange struct {
	Exchange Exchange
	Found    Found // the matched policies, for the routers
}

// DeleteExchange removes an exchange, the bindings from and to it and, recursively, any auto-delete
// exchange that loses its last binding (amqp-behaviour §3.3). It fails with ErrNotFound, with
// ErrReserved for a predeclared exchange, and with ErrInUse if IfUnused is set and the exchange is the
// source of a binding.
type DeleteExchange struct {
	Vhost, Name string
	IfUnused    bool
}

func (c PutExchange) code(k *coder) Command { c.Exchange.code(k); c.Found.code(k); return c }

func (c DeleteExchange) code(k *coder) Command {
	k.str(&c.Vhost)
	k.str(&c.Name)
	k.boolean(&c.IfUnused)
	return c
}

func (c PutExchange) apply(t *txn) error {
	x := c.Exchange
	v, ok := t.vhost(x.Vhost)
	if !ok {
		return noVhost(x.Vhost)
	}
	if _, ok := v.exchanges.get(x.Name); ok {
		return &Error{Err: ErrExists, Kind: "exchange", Vhost: x.Vhost, Name: x.Name}
	}
	if err := cmp.Or(nameFits("exchange", x.Vhost, x.Name), argumentsFit("exchange", x.Vhost, x.Name, x.Arguments)); err != nil {
		return err
	}
	x.Vhost = v.info.Name // share the string
	x.ID = 0
	if x.Type == delayedMessage {
		x.ID = t.newID()
	}
	v.exchanges.put(t.owner, x.Name, &x)
	t.result.Created = true
	t.result.Added.Exchanges = append(t.result.Added.Exchanges, &x)
	if x.Durable {
		t.store(exchangeKey(&x), &x)
	}
	t.addDelayQueue(v, &x)
	return nil
}

func (c DeleteExchange) apply(t *txn) error {
	v, ok := t.vhost(c.Vhost)
	if !ok {
		return noVhost(c.Vhost)
	}
	x, ok := v.exchanges.get(c.Name)
	switch {
	case !ok:
		return noExchange(c.Vhost, c.Name)
	case isPredeclared(c.Name):
		return &Error{Err: ErrReserved, Kind: "exchange", Vhost: c.Vhost, Name: c.Name}
	case c.IfUnused && v.isSource(c.Name):
		return &Error{Err: ErrInUse, Kind: "exchange", Vhost: c.Vhost, Name: c.Name}
	}
	t.dropExchanges(v, x)
	return nil
}

// dropExchanges removes an exchange and its bindings in both directions. It then does the same for
// each auto-delete exchange that has lost its last binding.
func (t *txn) dropExchanges(v *vhostState, x *Exchange) {
	for toDelete := []*Exchange{x}; len(toDelete) > 0; toDelete = toDelete[1:] {
		x := toDelete[0]
		v.exchanges.remove(t.owner, x.Name)
		t.result.Removed.Exchanges = append(t.result.Removed.Exchanges, x)
		if x.Durable {
			t.forget(exchangeKey(x))
		}
		if q, has := v.delayQueue(x.Name); has {
			t.dropQueueAlone(v, q)
		}
		t.dropBindings(v, collect(v.bindingsFrom(x.Name)))
		to := collect(v.bindingsTo(destinationExchange, x.Name))
		t.dropBindings(v, to)
		toDelete = append(toDelete, t.orphans(v, to)...)
	}
}

// dropOrphans removes the auto-delete exchanges whose last bindings were among gone.
func (t *txn) dropOrphans(v *vhostState, gone []*Binding) {
	for _, x := range t.orphans(v, gone) {
		t.dropExchanges(v, x)
	}
}

// orphans returns, without duplicates, the auto-delete exchanges whose last bindings were among gone.
//
// No exchange is dropped twice. An exchange can be an orphan of two sets of bindings only if it is
// dropped in between, and then the lookup no longer finds it.
func (t *txn) orphans(v *vhostState, gone []*Binding) []*Exchange {
	var orphans []*Exchange
	last := ""
	for _, b := range gone { // sorted by source for each destination
		if b.Source == last {
			continue
		}
		last = b.Source
		x, ok := v.exchanges.get(b.Source)
		if ok && x.AutoDelete && !v.isSource(x.Name) && !t.next.DefersAutoDelete(x) {
			orphans = append(orphans, x)
		}
	}
	return orphans
}

func noExchange(vhost, name string) error {
	return &Error{Err: ErrNotFound, Kind: "exchange", Vhost: vhost, Name: name}
}

// predeclared lists the durable exchanges that every virtual host is created with (amqp-behaviour
// §3.1). They are never stored, because the virtual host's record implies them.
var predeclared = [...]Exchange{
	{Name: "", Type: "direct"},
	{Name: "amq.direct", Type: "direct"},
	{Name: "amq.fanout", Type: "fanout"},
	{Name: "amq.headers", Type: "headers"},
	{Name: "amq.match", Type: "headers"},
	{Name: "amq.rabbitmq.trace", Type: "topic", Internal: true},
	{Name: "amq.topic", Type: "topic"},
}

func isPredeclared(exchange string) bool {
	if exchange != "" && !strings.HasPrefix(exchange, "amq.") {
		return false
	}
	for i := range predeclared {
		if predeclared[i].Name == exchange {
			return true
		}
	}
	return false
}

// predeclare adds the predeclared exchanges to a virtual host.
func (v *vhostState) predeclare(o *owner) []*Exchange {
	made := make([]*Exchange, 0, len(predeclared))
	for _, x := range predeclared {
		x.Vhost, x.Durable = v.info.Name, true
		v.exchanges.put(o, x.Name, &x)
		made = append(made, &x)
	}
	return made
}
