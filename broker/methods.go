package broker

import (
	"strings"

	"amqpd/amqp"
	"amqpd/protocol"
)

// handler handles one method on an open channel. It is called with the
// connection's batch ticked and empty.
type handler func(ch *channel, m amqp.Method) error

// on adapts a function that takes one method type to a handler.
func on[M amqp.Method](f func(*channel, M) error) handler {
	return func(ch *channel, m amqp.Method) error { return f(ch, m.(M)) }
}

// handlers lists the methods that protocol.Channel.Do accepts, in the order of the specification.
var handlers map[amqp.MethodID]handler

func init() {
	handlers = map[amqp.MethodID]handler{
		amqp.MethodExchangeDeclare: informed(on((*channel).exchangeDeclare)),
		amqp.MethodExchangeDelete:  informed(on((*channel).exchangeDelete)),
		amqp.MethodExchangeBind:    informed(on((*channel).exchangeBind)),
		amqp.MethodExchangeUnbind:  informed(on((*channel).exchangeUnbind)),

		amqp.MethodQueueDeclare: informed(on((*channel).queueDeclare)),
		amqp.MethodQueueBind:    informed(on((*channel).queueBind)),
		amqp.MethodQueuePurge:   answered(on((*channel).queuePurge)),
		amqp.MethodQueueDelete:  informed(answered(on((*channel).queueDelete))),
		amqp.MethodQueueUnbind:  informed(on((*channel).queueUnbind)),

		amqp.MethodBasicQos:          on((*channel).basicQos),
		amqp.MethodBasicConsume:      answered(on((*channel).basicConsume)),
		amqp.MethodBasicCancel:       answered(on((*channel).basicCancel)),
		amqp.MethodBasicGet:          answered(on((*channel).basicGet)),
		amqp.MethodBasicRecoverAsync: on((*channel).basicRecoverAsync),
		amqp.MethodBasicRecover:      on((*channel).basicRecover),
		amqp.MethodBasicCredit:       on((*channel).basicCredit),

		amqp.MethodConfirmSelect: on((*channel).confirmSelect),

		amqp.MethodTxSelect:   on((*channel).txSelect),
		amqp.MethodTxCommit:   on((*channel).txCommit),
		amqp.MethodTxRollback: on((*channel).txRollback),
	}
}

// answer sends the reply of a method unless the client does not want it, once the
// definitions that it was found by are durable.
func (ch *channel) answer(noWait bool, ok protocol.Method) error {
	if !noWait {
		ch.c.b.awaitDurable(ch.c.b.definedAt())
		ch.send(ok)
	}
	return nil
}

// stripLines removes CR and LF, which RabbitMQ drops from names
// (amqp-behaviour §3.2).
func stripLines(name string) string {
	if !strings.ContainsAny(name, "\r\n") {
		return name
	}
	return strings.NewReplacer("\r", "", "\n", "").Replace(name)
}
