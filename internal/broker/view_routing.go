package broker

import (
	"errors"

	"amqpd/amqp"
	"amqpd/exchange"
)

// ExplainRouting says where a message with a routing key and headers would go, and publishes nothing. The error is 404 if the
// virtual host or the exchange does not exist, and 406 for an invalid CC or BCC header.
func (b *Broker) ExplainRouting(vhost, name, key string, headers amqp.Table) ([]exchange.Step, error) {
	v := b.vhost(vhost)
	if v == nil {
		return nil, amqp.NotFound(0, "no vhost '%s'", vhost)
	}
	encoded, err := headers.MarshalBinary()
	if err != nil {
		return nil, err
	}
	steps, err := v.router.Explain(name, &exchange.Message{Key: []byte(key), Headers: encoded, Now: b.clock()})
	if errors.Is(err, exchange.ErrNoExchange) {
		return nil, exchange.NoExchange(amqp.MethodBasicPublish, name, vhost)
	}
	return steps, err
}
