package broker

import (
	"slices"

	"amqpd/amqp"
	"amqpd/internal/broker/stats/event"
)

// traceExchange receives a copy of each message that is published or delivered in a traced virtual
// host, like RabbitMQ's firehose. The routing key is "publish." plus the exchange or "deliver." plus
// the queue, and the headers describe the event.
const traceExchange = "amq.rabbitmq.trace"

// tracing makes the messages of traceExchange.
type tracing struct{ reports }

// published traces a publish that was routed to queues.
func (x *tracing) published(ch *channel, m *batchMessage, queues []*queueRef) {
	names := make([]amqp.Value, len(queues))
	for i, q := range queues {
		names[i] = amqp.LongStr(q.name)
	}
	x.take("publish.", "", ch, m, amqp.Field{}, amqp.Field{Key: "routed_queues", Value: amqp.ArrayOf(names...)})
}

// delivered traces a delivery from q.
func (x *tracing) delivered(ch *channel, q *queueRef, redelivered bool, env, header, body []byte) {
	again := amqp.Field{Key: "redelivered", Value: amqp.Int32(int32(oneIf(redelivered)))}
	x.take("deliver.", q.name, ch, &batchMessage{env: env, header: header, body: body}, again, amqp.Field{})
}

// take buffers a trace message. Its routing key is prefix plus of, or plus the exchange name if of is
// "".
func (x *tracing) take(prefix, of string, ch *channel, m *batchMessage, before, behind amqp.Field) {
	name, key, err := amqp.SplitEnvelope(m.env)
	if err != nil || string(name) == traceExchange {
		return // do not trace trace messages
	}
	if of == "" {
		of = string(name)
	}
	properties := m.properties()
	headers := amqp.Table{
		{Key: "exchange_name", Value: amqp.LongStr(string(name))},
		{Key: "routing_keys", Value: event.RoutingKeys(key, properties.Headers)},
		{Key: "properties", Value: amqp.TableOf(event.PropertyTable(&properties))},
		{Key: "node", Value: amqp.LongStr(x.b.initial.NodeName)}, before,
		{Key: "vhost", Value: amqp.LongStr(ch.c.vhost.name)},
		{Key: "connection", Value: amqp.LongStr(ch.c.name)},
		{Key: "channel", Value: amqp.Int32(int32(ch.id))},
		{Key: "user", Value: amqp.LongStr(ch.c.login.user.Name)}, behind,
	}
	headers = slices.DeleteFunc(headers, func(f amqp.Field) bool { return f.Key == "" })
	r := report{ch.c.vhost, amqp.Cut(prefix+of, amqp.MaxShortString), amqp.PropertyList{Headers: headers}, slices.Clone(m.body)}
	x.add(&r, len(m.body)+len(m.header))
}
