package broker

import (
	"errors"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/broker/declare/refuse"
	"amqpd/internal/broker/limits/quota"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/internal/rabbitmq/generation"
)

// exchangeDeclare creates an exchange or checks an existing one. The checks run in the order of
// amqp-behaviour §3.2.
func (ch *channel) exchangeDeclare(m *amqp.ExchangeDeclare) error {
	const id = amqp.MethodExchangeDeclare
	c := ch.c
	name := stripLines(m.Exchange)
	if m.Passive {
		if name == "" {
			return exchange.OnDefault(id)
		}
		if e := c.authorizePassive(id, "exchange", name); e != nil {
			return e
		}
		if _, ok := c.vhost.router.Exchange(name); !ok {
			return c.noExchange(id, name)
		}
		c.awaitPeersFor(name)
		return ch.answer(m.NoWait, &amqp.ExchangeDeclareOk{})
	}
	x := exchange.Exchange{
		Name: name, Type: m.Type, Durable: m.Durable, AutoDelete: m.AutoDelete, Internal: m.Internal,
		Arguments: m.Arguments,
	}
	if err := exchange.CheckType(m.Type); err != nil {
		return c.b.typeError(err)
	}
	if name == "" {
		return exchange.OnDefault(id)
	}
	if e := c.authorize(id, configure, "exchange", name); e != nil {
		return e
	}
	for {
		if have, ok := c.vhost.router.Exchange(name); ok {
			if e := exchange.Equivalent(have, x, c.vhost.name); e != nil {
				return e
			}
			c.awaitPeersFor(name)
			return ch.answer(m.NoWait, &amqp.ExchangeDeclareOk{})
		}
		err := ch.newExchange(x)
		if errors.Is(err, meta.ErrExists) {
			continue
		}
		if err != nil {
			return err
		}
		return ch.answer(m.NoWait, &amqp.ExchangeDeclareOk{})
	}
}

// newExchange validates and creates an exchange. It returns meta.ErrExists if another client was
// faster.
func (ch *channel) newExchange(x exchange.Exchange) error {
	const id = amqp.MethodExchangeDeclare
	c := ch.c
	if exchange.Reserved(x.Name) {
		return exchange.ReservedName(x.Name)
	}
	if ae := policy.CheckExchangeArguments(x.Arguments); ae != nil {
		return refuse.Argument(id, ae, resource("exchange", c.vhost.name, x.Name))
	}
	if e := c.mayUseAlternate(x.Name, x.Arguments); e != nil {
		return e
	}
	if err := exchange.Validate(x, c.vhost.name); err != nil {
		return c.b.typeError(err)
	}
	if e := c.b.typeRefusal(x); e != nil {
		return e
	}
	if e := c.b.exchangeCap(c.vhost.name, x.Name); e != nil {
		return e
	}
	if err := c.takeQuota(id, quotaDefinitions, quota.SizeOf(quota.ExchangeSize, x.Name, x.Arguments), false); err != nil {
		return err
	}
	return c.change(meta.PutExchange{Exchange: meta.Exchange{
		Vhost: c.vhost.name, Name: x.Name, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete,
		Internal: x.Internal, Arguments: x.Arguments,
	}}, nil)
}

// mayUseAlternate checks the permissions that a new exchange needs if its arguments name an alternate exchange.
func (c *conn) mayUseAlternate(name string, args amqp.Table) *amqp.Error {
	const id = amqp.MethodExchangeDeclare
	v, ok := args.Get("alternate-exchange")
	if !ok {
		return nil
	}
	alternate, _ := v.Str()
	if e := c.authorize(id, write, "exchange", alternate); e != nil {
		return e
	}
	return c.authorize(id, read, "exchange", name)
}

// typeError returns the error of a declare for the node's generation. An unknown exchange type closes
// the connection in generation 3, and only the channel in generation 4.
func (b *Broker) typeError(err error) error {
	var e *amqp.Error
	if !generation.SoftTypeError.In(b.Generation()) || !errors.As(err, &e) || e.Code != amqp.CodeCommandInvalid {
		return err
	}
	return amqp.PreconditionFailed(amqp.MethodExchangeDeclare, "%s", e.Text)
}

// typeRefusal returns the error for a new exchange if the type that it routes as is disabled.
func (b *Broker) typeRefusal(x exchange.Exchange) *amqp.Error {
	t, _ := x.RoutesAs()
	if t.Name == exchange.LocalRandom && b.options.Load().NoLocalRandom {
		return amqp.PreconditionFailed(amqp.MethodExchangeDeclare, "x-local-random exchange is disabled by configuration")
	}
	return nil
}

// exchangeDelete deletes an exchange. A missing exchange is not an error (amqp-behaviour §3.3).
func (ch *channel) exchangeDelete(m *amqp.ExchangeDelete) error {
	const id = amqp.MethodExchangeDelete
	c := ch.c
	name := stripLines(m.Exchange)
	if name == "" {
		return exchange.OnDefault(id)
	}
	if exchange.Reserved(name) && !c.vhost.staleEventExchange(name) {
		return exchange.SystemExchange(name, c.vhost.name)
	}
	if e := c.authorize(id, configure, "exchange", name); e != nil {
		return e
	}
	err := c.change(meta.DeleteExchange{Vhost: c.vhost.name, Name: name, IfUnused: m.IfUnused}, nil)
	if errors.Is(err, meta.ErrInUse) {
		return exchange.InUse(name, c.vhost.name)
	}
	if err != nil && !errors.Is(err, meta.ErrNotFound) {
		return err
	}
	return ch.answer(m.NoWait, &amqp.ExchangeDeleteOk{})
}

func (ch *channel) exchangeBind(m *amqp.ExchangeBind) error {
	if err := ch.bind(amqp.MethodExchangeBind, exchangeBinding(m.Destination, m.Source, m.RoutingKey, m.Arguments)); err != nil {
		return err
	}
	return ch.answer(m.NoWait, &amqp.ExchangeBindOk{})
}

func (ch *channel) exchangeUnbind(m *amqp.ExchangeUnbind) error {
	if err := ch.unbind(amqp.MethodExchangeUnbind, exchangeBinding(m.Destination, m.Source, m.RoutingKey, m.Arguments)); err != nil {
		return err
	}
	return ch.answer(m.NoWait, &amqp.ExchangeUnbindOk{})
}

func exchangeBinding(name, source, key string, args amqp.Table) meta.Binding {
	return meta.Binding{
		Source: stripLines(source), Destination: stripLines(name), DestinationType: "exchange", Key: key, Arguments: args,
	}
}

func (ch *channel) queueBind(m *amqp.QueueBind) error {
	b, err := ch.queueBinding(amqp.MethodQueueBind, m.Queue, m.Exchange, m.RoutingKey, m.Arguments)
	if err != nil {
		return err
	}
	if err := ch.bind(amqp.MethodQueueBind, b); err != nil {
		return err
	}
	return ch.answer(m.NoWait, &amqp.QueueBindOk{})
}

func (ch *channel) queueUnbind(m *amqp.QueueUnbind) error {
	b, err := ch.queueBinding(amqp.MethodQueueUnbind, m.Queue, m.Exchange, m.RoutingKey, m.Arguments)
	if err != nil {
		return err
	}
	if err := ch.unbind(amqp.MethodQueueUnbind, b); err != nil {
		return err
	}
	return ch.answer(false, &amqp.QueueUnbindOk{})
}

// queueBinding builds a queue binding. An empty queue name means the last declared queue, and so does
// an empty key that comes with it (amqp-behaviour §3.4).
func (ch *channel) queueBinding(id amqp.MethodID, name, source, key string, args amqp.Table) (meta.Binding, error) {
	full, err := ch.queueName(id, name)
	if err != nil {
		return meta.Binding{}, err
	}
	if name == "" && key == "" {
		key = full
	}
	return meta.Binding{
		Source: stripLines(source), Destination: full, DestinationType: "queue", Key: key, Arguments: args,
	}, nil
}

// bind adds a binding to a queue or exchange. One that exists needs no Raft commit.
func (ch *channel) bind(id amqp.MethodID, b meta.Binding) error {
	c := ch.c
	b.Vhost = c.vhost.name
	if err := c.checkBind(id, &b); err != nil {
		return err
	}
	if _, current := c.b.node.Lease(); c.b.cluster != nil && current && c.vhost.router.Has(toBinding(&b)) {
		c.awaitPeersFor(peer.BindingName(&b))
		return nil
	}
	if c.agent == nil { // the HTTP API has the limit of AMQP
		return c.change(meta.NewBind(b), nil)
	}
	return c.change(meta.Bind{Binding: b}, nil)
}

// checkBind validates a new binding. The checks run in the order of amqp-behaviour §3.4.
func (c *conn) checkBind(id amqp.MethodID, b *meta.Binding) error {
	if e := c.mayBind(id, b); e != nil {
		return e
	}
	source, ok := c.vhost.router.Exchange(b.Source)
	if !ok { // fail now: an exchange created later would skip the validation below
		return c.noExchange(id, b.Source)
	}
	if err := exchange.ValidateBinding(source, toBinding(b), id); err != nil {
		return err
	}
	exclusive := false
	if q := c.vhost.queue(b.Destination); q != nil && b.DestinationType == "queue" {
		if q.name != b.Destination { // it is retired
			return c.noQueue(id, b.Destination)
		}
		if q.lockedFor(c) {
			return locked(id, q)
		}
		exclusive = q.exclusive == c
	}
	if c.vhost.router.Has(toBinding(b)) {
		return nil
	}
	return c.takeQuota(id, quotaDefinitions, quota.SizeOfBinding(b), exclusive)
}

// unbind removes a binding. A missing binding, source or destination is not an error.
func (ch *channel) unbind(id amqp.MethodID, b meta.Binding) error {
	c := ch.c
	b.Vhost = c.vhost.name
	if e := c.mayBind(id, &b); e != nil {
		return e
	}
	if b.DestinationType == "queue" && c.vhost.router.Has(toBinding(&b)) {
		if q := c.vhost.queue(b.Destination); q != nil && q.lockedFor(c) {
			return locked(id, q)
		}
	}
	if err := c.change(meta.Unbind{Binding: b}, nil); err != nil && !errors.Is(err, meta.ErrNotFound) {
		return err
	}
	return nil
}

// mayBind checks permissions and that neither end is the default exchange.
func (c *conn) mayBind(id amqp.MethodID, b *meta.Binding) *amqp.Error {
	return c.mayBindKeys(id, b, b.Key)
}

// mayBindKeys is mayBind for the bindings that are like b, but have the given keys.
func (c *conn) mayBindKeys(id amqp.MethodID, b *meta.Binding, keys ...string) *amqp.Error {
	if e := c.authorize(id, write, b.DestinationType, b.Destination); e != nil {
		return e
	}
	if b.Source == "" || b.DestinationType == "exchange" && b.Destination == "" {
		return exchange.OnDefault(id)
	}
	if e := c.authorize(id, read, "exchange", b.Source); e != nil {
		return e
	}
	x, exists := c.vhost.router.Exchange(b.Source)
	if !exists || !c.hasTopicPermission(x.Name) {
		return nil
	}
	for _, key := range keys {
		if e := c.authorizeTopic(id, read, x, key); e != nil {
			return e
		}
	}
	return nil
}

// toBinding converts a binding's definition to the router's type.
func toBinding(b *meta.Binding) exchange.Binding {
	to := exchange.ToQueue
	if b.DestinationType == "exchange" {
		to = exchange.ToExchange
	}
	return exchange.Binding{Source: b.Source, Destination: b.Destination, To: to, Key: b.Key, Arguments: b.Arguments}
}
