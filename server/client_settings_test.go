package server

import (
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestInterceptors(t *testing.T) {
	n := startConfigured(t, "message_interceptors.incoming.set_header_timestamp.overwrite = false\n"+
		"message_interceptors.incoming.set_header_routing_node.overwrite = true")
	n.expect(guest, "PUT http /api/queues/%2f/q", "{}", 201, "")
	conn, err := n.dial()
	if err != nil {
		t.Fatal(err)
	}
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	through := func(p amqp.Publishing) amqp.Delivery {
		t.Helper()
		if err := ch.Publish("", "q", false, false, p); err != nil {
			t.Fatal(err)
		}
		d, ok, err := ch.Get("q", true)
		if !ok {
			t.Fatal("no message: ", err)
		}
		return d
	}
	stamped := func(d amqp.Delivery) bool {
		ms, _ := d.Headers["timestamp_in_ms"].(int64)
		return time.Since(time.UnixMilli(ms)).Abs() < time.Minute && d.Timestamp.Unix() == ms/1000
	}
	own := amqp.Publishing{Timestamp: time.Unix(5, 0), Type: "t", Headers: amqp.Table{"timestamp_in_ms": int64(5), "x-routed-by": "me"}}

	plain := through(amqp.Publishing{MessageId: "id", Type: "t"})
	node, _ := plain.Headers["x-routed-by"].(string)
	if !stamped(plain) || node == "" || plain.MessageId != "id" || plain.Type != "t" {
		t.Errorf("without values of its own: %+v", plain)
	}
	if d := through(own); d.Timestamp.Unix() != 5 || d.Headers["timestamp_in_ms"] != int64(5) || d.Headers["x-routed-by"] != node {
		t.Errorf("with values of its own: %+v", d)
	}
	n.expect(guest, "PUT http /api/settings/message-timestamp", `{"value":"overwrite"}`, 204, "")
	n.expect(guest, "PUT http /api/settings/message-routed-by", `{"value":"off"}`, 204, "")
	if d := through(own); !stamped(d) || d.Headers["x-routed-by"] != "me" {
		t.Errorf("after the settings changed: %+v", d)
	}
}

func TestRelaxedQuorumRedeclare(t *testing.T) {
	n := startConfigured(t, "quorum_queue.property_equivalence.relaxed_checks_on_redeclaration = true")
	const declare, asClassic = "PUT http /api/queues/%2f/q", `{"durable":false,"auto_delete":true,"arguments":{"x-max-length":5,"x-max-priority":3,"x-queue-mode":"lazy"}}`
	n.expect(guest, declare, `{"durable":true,"arguments":{"x-queue-type":"quorum","x-max-length":5}}`, 201, "")
	n.expect(guest, declare, asClassic, 204, "")
	n.expect(guest, declare, `{"durable":true,"arguments":{"x-queue-type":"classic","x-max-length":5}}`, 204, "")
	n.expect(guest, declare, `{"durable":true,"arguments":{"x-queue-type":"classic"}}`, 400, "x-max-length")
	n.expect(guest, declare, `{"durable":false,"arguments":{"x-queue-type":"quorum","x-max-length":5}}`, 400, "durable")
	n.expect(guest, "PUT http /api/settings/relaxed-quorum-redeclare", `{"value":"false"}`, 204, "")
	n.expect(guest, declare, asClassic, 400, "durable")
}

func TestLocalRandomDisabled(t *testing.T) {
	n := startConfigured(t, "exchange_types.local_random.enabled = false")
	n.expect(guest, "PUT http /api/exchanges/%2f/x", `{"type":"x-local-random"}`, 400, "disabled by configuration")
	n.expect(guest, "PUT http /api/settings/local-random-exchanges", `{"value":"true"}`, 204, "")
	n.expect(guest, "PUT http /api/exchanges/%2f/x", `{"type":"x-local-random"}`, 201, "")
}
