package mover

import (
	"bytes"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/stream"
)

func TestRestoreProperties(t *testing.T) {
	stored := entryOf(&amqp.Delivery{Exchange: "e", RoutingKey: "key", Body: []byte("body"), Headers: amqp.Table{
		"x-basic-delivery-mode": uint8(2), "x-basic-priority": uint8(3), "x-basic-expiration": "60000", "x-basic-app-id": "app", "own": "kept",
	}})
	want := entryOf(&amqp.Delivery{
		Exchange: "e", RoutingKey: "key", Body: []byte("body"), Headers: amqp.Table{"own": "kept"},
		DeliveryMode: 2, Priority: 3, Expiration: "60000", AppId: "app",
	})
	got := stream.Entry{Messages: 1, Data: bytes.Clone(stored.Data)}
	new(chunkFeed).restoreProperties(&got)
	if !bytes.Equal(got.Header, want.Header) || !bytes.Equal(got.Envelope, want.Envelope) || !bytes.Equal(got.Data, stored.Data) {
		t.Errorf("got %q and %q, want %q and %q", got.Envelope, got.Header, want.Envelope, want.Header)
	}
}
