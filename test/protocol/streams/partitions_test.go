package streams

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"
)

// A queue that is bound to a super stream, for an audit for example, is no partition for the stream protocol.
func TestPartitions_OmitOtherQueues(t *testing.T) {
	const route, partitions, createSuper = 24, 25, 29
	n := amqpd.Start(t, listen...)
	c := dial(t, addressOf(t, n, ""))
	c.call(createSuper, "orders", uint32(1), "orders-eu", uint32(1), "eu", uint32(0))
	n.Ask(http.MethodPut, "/api/queues/%2F/audit", `{"durable":true}`)
	n.Ask(http.MethodPost, "/api/bindings/%2F/e/orders/q/audit", `{"routing_key":"eu"}`)

	want := []byte("\x00\x00\x00\x01\x00\x09orders-eu")
	got := c.call(partitions, "orders")
	if !bytes.Equal(got, want) {
		t.Errorf("the partitions are %q", got)
	}
	got = c.call(route, "eu", "orders")
	if !bytes.Equal(got, want) {
		t.Errorf("the key leads to %q", got)
	}
}

// A message that went to such a queue in place of a partition would reach no consumer of the super stream.
func TestPartitions_KeysLeadOnlyToStreams(t *testing.T) {
	n := amqpd.Start(t, listen...)
	n.Ask(http.MethodPut, "/api/stream/super-streams/%2F/orders", `{"binding-keys":"eu"}`)
	n.Ask(http.MethodPut, "/api/queues/%2F/audit", `{"durable":true}`)
	n.Ask(http.MethodPost, "/api/bindings/%2F/e/orders/q/audit", `{"routing_key":"eu"}`)
	const message = `{"routing_key":"","payload":"","payload_encoding":"string","properties":{"headers":{"x-stream-partition-key":%d}}}`
	for key := range 20 {
		n.Ask(http.MethodPost, "/api/exchanges/%2F/orders/publish", fmt.Sprintf(message, key))
	}
	audit, err := n.Channel().QueueDeclarePassive("audit", true, false, false, false, nil)
	if err != nil || audit.Messages > 0 {
		t.Fatalf("%d messages went to the queue: %v", audit.Messages, err)
	}
	n.Shows("/api/queues/%2F/orders-eu", `"messages":20\b`)
}
