package broker

import (
	"log/slog"
	"slices"
	"sync"

	"amqpd/amqp"
	"amqpd/exchange"
)

// traceExchange gets a copy of each message that is published or delivered in a virtual
// host that is traced, as RabbitMQ's firehose has it: routing key "publish." and the
// exchange, or "deliver." and the queue; what happened stands in the headers.
const traceExchange = "amq.rabbitmq.trace"

// tracing keeps copies until a timer publishes them, because messages are delivered
// under locks. It holds traceOctets at most, and counts what it had to leave out: who
// listens in must not slow down the others.
type tracing struct {
	b     *Broker
	timer timer

	mu     sync.Mutex
	copies []traced // guarded by mu, with all below
	octets int
	lost   int
}

// traceOctets is how much may wait to be published.
const traceOctets = 64 << 20

// traced is one copy. It owns its bytes.
type traced struct {
	v       *vhost
	key     string
	headers amqp.Table
	body    []byte
}

func (x *tracing) init(b *Broker) {
	x.b = b
	x.timer.run = x.publish
}

// published takes a copy of what a channel publishes to queues.
func (x *tracing) published(ch *channel, m *batchMessage, queues []*queueRef) {
	names := make([]amqp.Value, len(queues))
	for i, q := range queues {
		names[i] = amqp.LongStr(q.name)
	}
	x.take("publish.", "", ch, m, amqp.Field{}, amqp.Field{Key: "routed_queues", Value: amqp.ArrayOf(names...)})
}

// delivered takes a copy of what a channel gets from a queue.
func (x *tracing) delivered(ch *channel, q *localQueue, redelivered bool, env, header, body []byte) {
	again := amqp.Field{Key: "redelivered", Value: amqp.Int32(int32(oneIf(redelivered)))}
	x.take("deliver.", q.name, ch, &batchMessage{env: env, header: header, body: body}, again, amqp.Field{})
}

// take notes a copy; the key ends in of, or in the exchange's name where that is "".
func (x *tracing) take(event, of string, ch *channel, m *batchMessage, before, behind amqp.Field) {
	name, key, err := amqp.SplitEnvelope(m.env)
	if err != nil || string(name) == traceExchange {
		return // a copy itself
	}
	if of == "" {
		of = string(name)
	}
	properties := m.properties()
	headers := amqp.Table{
		{Key: "exchange_name", Value: amqp.LongStr(string(name))},
		{Key: "routing_keys", Value: routingKeys(key, properties.Headers)},
		{Key: "properties", Value: amqp.TableOf(propertyTable(&properties))},
		{Key: "node", Value: amqp.LongStr(x.b.o.NodeName)}, before,
		{Key: "vhost", Value: amqp.LongStr(ch.c.vhost.name)},
		{Key: "connection", Value: amqp.LongStr(ch.c.name)},
		{Key: "channel", Value: amqp.Int32(int32(ch.id))},
		{Key: "user", Value: amqp.LongStr(ch.c.user.Name)}, behind,
	}
	headers = slices.DeleteFunc(headers, func(f amqp.Field) bool { return f.Key == "" })
	c := traced{ch.c.vhost, amqp.Cut(event+of, amqp.MaxShortString), headers, slices.Clone(m.body)}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.octets += len(c.body) + len(m.header); x.octets > traceOctets {
		x.octets -= len(c.body) + len(m.header)
		x.lost++
		return
	}
	if x.copies = append(x.copies, c); len(x.copies) == 1 {
		x.b.timers.set(&x.timer, 0)
	}
}

// routingKeys are the keys that a message was sent with: its own, and those of CC and BCC.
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

// propertyTable is the properties of a message as a table, under their names.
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

// publish sends the copies out.
func (x *tracing) publish(t *batch) {
	if t.b.uninformed() {
		t.b.timers.set(&x.timer, t.now+delayAgain)
		return
	}
	x.mu.Lock()
	copies, lost := x.copies, x.lost
	x.copies, x.octets, x.lost = nil, 0, 0
	x.mu.Unlock()
	if lost > 0 {
		x.b.log.Warn("copies of traced messages were left out: they come faster than they are published", slog.Int("copies", lost))
	}
	t.b.store.Throttle()
	for i := range copies {
		c := &copies[i]
		envelope, err := amqp.AppendEnvelope(nil, traceExchange, c.key)
		if err != nil {
			continue
		}
		properties := amqp.PropertyList{Headers: c.headers}
		m := batchMessage{env: envelope, header: amqp.AppendHeaderPayload(nil, uint64(len(c.body)), &properties), body: c.body, ttl: -1}
		queues, err := t.routeOwn(c.v, traceExchange, &m)
		if err == nil && len(queues) > 0 {
			t.add(&m, queues)
		}
		if t.full() {
			t.publishGathered()
		}
	}
	t.publishGathered()
}
