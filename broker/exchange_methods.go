package broker

import (
	"errors"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/exchange"
	"amqpd/policy"
)

// exchangeDeclare makes an exchange or checks one; the order of checks is that
// of amqp-behaviour §3.2.
func (ch *channel) exchangeDeclare(m *amqp.ExchangeDeclare) error {
	const id = amqp.MethodExchangeDeclare
	c := ch.c
	name := stripLines(m.Exchange)
	if m.Passive {
		if name == "" {
			return exchange.OnDefault(id)
		}
		if _, ok := c.vhost.router.Exchange(name); !ok {
			return c.noExchange(id, name)
		}
		c.b.spread()
		return ch.answer(m.NoWait, &amqp.ExchangeDeclareOk{})
	}
	x := exchange.Exchange{
		Name: name, Type: m.Type, Durable: m.Durable, AutoDelete: m.AutoDelete, Internal: m.Internal,
		Arguments: m.Arguments,
	}
	if err := exchange.CheckType(m.Type); err != nil {
		return err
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
			c.b.spread()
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

// newExchange checks and makes an exchange that was not there a moment ago.
func (ch *channel) newExchange(x exchange.Exchange) error {
	const id = amqp.MethodExchangeDeclare
	c := ch.c
	if exchange.Reserved(x.Name) {
		return exchange.ReservedName(x.Name)
	}
	if ae := policy.CheckExchangeArguments(x.Arguments); ae != nil {
		return argumentError(id, ae, resource("exchange", c.vhost.name, x.Name))
	}
	if v, ok := x.Arguments.Get("alternate-exchange"); ok {
		alternate, _ := v.Str()
		if e := c.authorize(id, write, "exchange", alternate); e != nil {
			return e
		}
		if e := c.authorize(id, read, "exchange", x.Name); e != nil {
			return e
		}
	}
	if err := exchange.Validate(x, c.vhost.name); err != nil {
		return err
	}
	if e := c.b.exchangeCap(c.vhost.name, x.Name); e != nil {
		return e
	}
	return c.b.change(ch.c.batch, meta.PutExchange{Exchange: meta.Exchange{
		Vhost: c.vhost.name, Name: x.Name, Type: x.Type, Durable: x.Durable, AutoDelete: x.AutoDelete,
		Internal: x.Internal, Arguments: x.Arguments,
	}})
}

// exchangeDelete deletes; a missing exchange is fine (amqp-behaviour §3.3).
func (ch *channel) exchangeDelete(m *amqp.ExchangeDelete) error {
	const id = amqp.MethodExchangeDelete
	c := ch.c
	name := stripLines(m.Exchange)
	if name == "" {
		return exchange.OnDefault(id)
	}
	if exchange.Reserved(name) {
		return exchange.SystemExchange(name, c.vhost.name)
	}
	if e := c.authorize(id, configure, "exchange", name); e != nil {
		return e
	}
	err := c.b.change(c.batch, meta.DeleteExchange{Vhost: c.vhost.name, Name: name, IfUnused: m.IfUnused})
	if errors.Is(err, meta.ErrInUse) {
		return exchange.InUse(name, c.vhost.name)
	}
	if err != nil && !errors.Is(err, meta.ErrNotFound) {
		return err
	}
	return ch.answer(m.NoWait, &amqp.ExchangeDeleteOk{})
}
