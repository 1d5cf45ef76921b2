package streams

import (
	"bytes"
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
