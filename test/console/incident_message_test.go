package console

import (
	"net/http"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// Where did my message go? Some have a misspelt key, and the others expire in a queue that is always empty.
func TestIncident_MissingMessage(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[1].must(http.MethodPut, "/queues/%2F/invoices", map[string]any{"durable": true, "arguments": map[string]any{"x-message-ttl": 0}})
	nodes[1].queue("archive")
	ch := nodes[2].named("checkout")
	must.OK(t, ch.QueueBind("invoices", "order.*", "amq.topic", false, nil))
	send := func(exchange, key, id string) {
		must.OK(t, ch.Publish(exchange, key, false, false, amqp.Publishing{MessageId: id, Body: []byte(`{"total":17}`)}))
	}
	for range 20 {
		send("amq.topic", "odrer.paid", "")
		send("amq.topic", "order.paid", "")
	}
	p := nodes[0].asGuest()
	p.clickOn(`a[href="#/health"]`)
	for _, words := range []string{"amq.topic", "odrer.paid", "checkout", "add a binding", "100 % of recent messages expired", "Raise the TTL"} {
		p.says(words)
	}
	p.fits("missing-health", "Unroutable")
	p.press("invoices")
	p.says("Discarded messages")
	p.fits("missing-queue", "Discarded")
	p.press("Trace")
	p.says("Tracing ·")
	send("amq.topic", "order.paid", "order-17")
	for _, words := range []string{"3 events", "order-17", "checkout", "expired"} {
		p.says(words)
	}
	p.fits("missing-trace", "Events")
	p.press("Stop")
	p.says("Not tracing")

	p.visit("exchanges", "/", "amq.topic")
	p.says("20 dropped")
	p.fits("missing-exchange", "Unroutable")
	send("", "archive", "order-18")
	send("", "archive", "order-19")
	p.visit("messages", "/", "archive")
	p.says("2 messages ready")
	p.fill("Message ID", "order-19")
	p.says("1 message found with the ID")
	p.fits("missing-search", "")
}
