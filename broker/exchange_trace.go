package broker

import (
	"slices"

	"amqpd/amqp"
	"amqpd/exchange"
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

// take buffers a trace message. Its routing key is event plus of, or plus the exchange name if of is
// "".
func (x *tracing) take(event, of string, ch *channel, m *batchMessage, before, behind amqp.Field) {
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
		{Key: "routing_keys", Value: routingKeys(key, properties.Headers)},
		{Key: "properties", Value: amqp.TableOf(propertyTable(&properties))},
		{Key: "node", Value: amqp.LongStr(x.b.initial.NodeName)}, before,
		{Key: "vhost", Value: amqp.LongStr(ch.c.vhost.name)},
		{Key: "connection", Value: amqp.LongStr(ch.c.name)},
		{Key: "channel", Value: amqp.Int32(int32(ch.id))},
		{Key: "user", Value: amqp.LongStr(ch.c.login.user.Name)}, behind,
	}
	headers = slices.DeleteFunc(headers, func(f amqp.Field) bool { return f.Key == "" })
	r := report{ch.c.vhost, amqp.Cut(event+of, amqp.MaxShortString), amqp.PropertyList{Headers: headers}, slices.Clone(m.body)}
	x.add(&r, len(m.body)+len(m.header))
}

// routingKeys returns a message's routing key followed by its CC and BCC keys.
func routingKeys(key, headers []byte) amqp.Value {
	keys := []amqp.Value{amqp.LongStr(string(key))}
	if cc, bcc, refused := exchange.SenderKeys(headers); refused == nil {
		for _, more := range []exchange.Keys{cc, bcc} {
			for key := range more.All() {
				keys = append(keys, amqp.LongStr(string(key)))
			}
		}
	}
	return amqp.ArrayOf(keys...)
}

// propertyTable converts message properties to a table keyed by property name.
func propertyTable(p *amqp.Properties) (t amqp.Table) {
	for _, f := range []struct {
		flag  uint16
		name  string
		value func() amqp.Value
	}{
		{amqp.FlagContentType, "content_type", func() amqp.Value { return amqp.LongStr(string(p.ContentType)) }},
		{amqp.FlagContentEncoding, "content_encoding", func() amqp.Value { return amqp.LongStr(string(p.ContentEncoding)) }},
		{amqp.FlagHeaders, "headers", func() amqp.Value { headers, _ := amqp.ParseTable(p.Headers); return amqp.TableOf(headers) }},
		{amqp.FlagDeliveryMode, "delivery_mode", func() amqp.Value { return amqp.Int32(int32(p.DeliveryMode)) }},
		{amqp.FlagPriority, "priority", func() amqp.Value { return amqp.Int32(int32(p.Priority)) }},
		{amqp.FlagCorrelationID, "correlation_id", func() amqp.Value { return amqp.LongStr(string(p.CorrelationID)) }},
		{amqp.FlagReplyTo, "reply_to", func() amqp.Value { return amqp.LongStr(string(p.ReplyTo)) }},
		{amqp.FlagExpiration, "expiration", func() amqp.Value { return amqp.LongStr(string(p.Expiration)) }},
		{amqp.FlagMessageID, "message_id", func() amqp.Value { return amqp.LongStr(string(p.MessageID)) }},
		{amqp.FlagTimestamp, "timestamp", func() amqp.Value { return amqp.Long(int64(p.Timestamp)) }},
		{amqp.FlagType, "type", func() amqp.Value { return amqp.LongStr(string(p.Type)) }},
		{amqp.FlagUserID, "user_id", func() amqp.Value { return amqp.LongStr(string(p.UserID)) }},
		{amqp.FlagAppID, "app_id", func() amqp.Value { return amqp.LongStr(string(p.AppID)) }},
		{amqp.FlagClusterID, "cluster_id", func() amqp.Value { return amqp.LongStr(string(p.ClusterID)) }},
	} {
		if p.Has(f.flag) {
			t = append(t, amqp.Field{Key: f.name, Value: f.value()})
		}
	}
	return t
}
