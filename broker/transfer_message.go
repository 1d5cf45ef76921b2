package broker

import (
	"errors"
	"slices"

	"amqpd/amqp"
	"amqpd/broker/xdeath"
	"amqpd/exchange"
	"amqpd/message"
)

// address gathers a message for where it goes. The error says why it goes
// nowhere.
func (x *transfer) address(ch *channel, p *pick) error {
	t, v := ch.c.batch, ch.c.vhost
	env, header, body, secret := message.SplitWithBCC(p.payload)
	m := batchMessage{env: env, header: header, body: body, ttl: -1, elsewhere: true, again: p.again}
	m.header = xdeath.Republished(header, m.properties().Headers)
	switch {
	case secret && x.ask.ToQueue != nil:
		m.hideBCC()
	case secret:
		m.header = message.WithoutHeader(m.header, "BCC")
	}
	var queues []*queueRef
	var err error
	switch {
	case x.ask.ToQueue != nil:
		queues = t.into(&m, v.queue(*x.ask.ToQueue))
	case x.ask.ToExchange != nil:
		queues, err = x.publishTo(ch, &m)
	default:
		queues, err = x.redrive(ch, &m)
	}
	if err != nil {
		return err
	}
	if x.ask.Action != TransferCopy {
		queues = slices.DeleteFunc(queues, func(q *queueRef) bool { return q == x.q.queueRef })
	}
	if len(queues) == 0 && m.holds == 0 {
		return errNoQueue
	}
	p.at = len(t.msgs)
	t.add(&m, queues)
	return nil
}

// into is the way of a message into one queue, which may be nil.
func (t *batch) into(m *batchMessage, q *queueRef) []*queueRef {
	m.takeTraits()
	if t.targets = t.targets[:0]; q != nil {
		t.targets = append(t.targets, q)
	}
	return t.targets
}

// publishTo routes a message from the transfer's exchange, with its own keys or
// another one.
func (x *transfer) publishTo(ch *channel, m *batchMessage) ([]*queueRef, error) {
	_, own, err := amqp.SplitEnvelope(m.env)
	if err != nil {
		return nil, err
	}
	key := string(own)
	if x.ask.RoutingKey != nil {
		key = *x.ask.RoutingKey
	}
	to, ok := ch.c.vhost.router.Exchange(*x.ask.ToExchange)
	if !ok {
		return nil, errNoQueue
	}
	return ch.routeFrom(to, key, m, x.ask.RoutingKey == nil)
}

// routeFrom publishes a message anew to an exchange that may be written to.
func (ch *channel) routeFrom(to exchange.Exchange, key string, m *batchMessage, senderKeys bool) ([]*queueRef, error) {
	if e := ch.c.authorizeTopic(amqp.MethodBasicPublish, write, to, key); e != nil {
		return nil, e
	}
	if senderKeys {
		cc, bcc, _ := exchange.SenderKeys(m.properties().Headers) // routeBy ignores malformed ones
		if err := ch.c.authorizeSenderKeys(to, cc, bcc); err != nil {
			return nil, err
		}
	}
	env, err := amqp.AppendEnvelope(nil, to.Name, key)
	if err != nil {
		return nil, err
	}
	m.env = env
	t, v := ch.c.batch, ch.c.vhost
	queues, err := t.routeBy(v, to.Name, m, senderKeys)
	if err == nil {
		t.countRouted(v.exchangeCounter(to.Name, true), len(queues))
	}
	return queues, err
}

// redrive brings a message back to where it first died, as if it had never been
// dead: to the exchange that it had been published to or, where that is gone,
// into the queue.
func (x *transfer) redrive(ch *channel, m *batchMessage) ([]*queueRef, error) {
	first, revived, err := xdeath.Revive(m.header)
	if err != nil {
		return nil, err
	}
	m.header = revived
	if !x.ask.RedriveToQueue {
		to, err := ch.c.writable(first.Exchange)
		var refused *amqp.Error
		switch {
		case err == nil:
			return ch.routeFrom(to, first.Key, m, true)
		case errors.As(err, &refused) && refused.Code != amqp.CodeNotFound:
			return nil, err
		}
	}
	if e := ch.c.authorize(amqp.MethodBasicPublish, write, "exchange", ""); e != nil {
		return nil, e
	}
	if m.env, err = amqp.AppendEnvelope(nil, first.Exchange, first.Key); err != nil {
		return nil, err
	}
	return ch.c.batch.into(m, ch.c.vhost.queue(first.Queue)), nil
}
