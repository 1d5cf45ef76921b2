package broker

import (
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

// Trace messages match RabbitMQ's firehose: one per publish and delivery, none for trace messages
// themselves, and none once tracing is off.
func TestTracing_CopiesPublishesAndDeliveries(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k, listener := dial(t, b).guest(), dial(t, b).guest()
	listener.durable(1, "copies", nil)
	call[amqp.QueueBindOk](listener, 1, &amqp.QueueBind{Queue: "copies", Exchange: traceExchange, RoutingKey: "#"})
	listener.consume(1, "copies", true)
	k.durable(1, "q", nil)
	k.durable(1, strings.Repeat("l", 255), nil)
	trace := func(on bool) { put(t, b, meta.PutVhost{Vhost: meta.Vhost{Name: "/", Tracing: on}}) }
	traced := func(key, body, headers string) {
		t.Helper()
		d := listener.deliver(1)
		m := batchMessage{header: d.header}
		p := m.properties()
		table, err := amqp.ParseTable(p.Headers)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := table.MarshalJSON()
		connection, _ := table.Get("connection")
		got := strings.Replace(string(text), connection.Format(), "C", 1)
		if d.Exchange != traceExchange || d.RoutingKey != key || d.body != body || headers != "" && got != headers {
			t.Errorf("copy %s %s %q %s, want %s %s", d.Exchange, d.RoutingKey, d.body, got, key, headers)
		}
	}
	k.publish(1, "", "q", nil, "before")
	k.durable(1, "q", nil) // a round trip, so the message is enqueued
	trace(true)
	k.publish(1, "", "q", &amqp.PropertyList{DeliveryMode: 2, Headers: amqp.Table{{Key: "CC", Value: amqp.ArrayOf(amqp.LongStr("z"))}}}, "hello")
	traced("publish.", "hello", `{"exchange_name":"","routing_keys":["q","z"],"properties":{"headers":{"CC":["z"]},"delivery_mode":2},`+
		`"node":"amqpd@test","vhost":"/","connection":"C","channel":1,"user":"guest","routed_queues":["q"]}`)
	k.get(1, "q", true)
	traced("deliver.q", "before", `{"exchange_name":"","routing_keys":["q"],"properties":{},`+
		`"node":"amqpd@test","redelivered":0,"vhost":"/","connection":"C","channel":1,"user":"guest"}`)
	k.consume(1, "q", true)
	traced("deliver.q", "hello", "")
	k.deliver(1)
	k.publish(1, "", "q", nil, "through") // passes through without being stored
	traced("publish.", "through", "")
	traced("deliver.q", "through", "")
	k.deliver(1)
	k.publish(1, "", strings.Repeat("l", 255), nil, "long")
	traced("publish.", "long", "")
	trace(false)
	k.publish(1, "", "q", nil, "after")
	k.deliver(1)
	trace(true)
	k.publish(1, "amq.fanout", "", nil, "nowhere")
	traced("publish.amq.fanout", "nowhere", "")
}
