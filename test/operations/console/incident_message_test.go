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
	nodes[1].loseWorker("invoices")
	nodes[1].queue("archive")
	ch := nodes[2].named("checkout")
	must.OK(t, ch.QueueBind("invoices", "order.*", "amq.topic", false, nil))
	send := func(exchange, key, id string) {
		must.OK(t, ch.Publish(exchange, key, false, false, amqp.Publishing{MessageId: id, Headers: amqp.Table{"order": int64(1<<53 + 1)}, Body: []byte(`{"total":17}`)}))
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
	p.until("the urgent finding first", "/recent messages expired.*odrer/s.test(document.body.innerText)")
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
	p.firstRow("Events", `:\d\d\.\d{3}`)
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
	p.says("9007199254740993")
	p.fits("missing-search", "")
	nodes[0].Shows("/api/queues/%2F/archive?columns=messages", `"messages":2}`)
	p.visit("messages")
	p.fill("Message ID", "order-18")
	p.press("Find messages")
	p.says("In the queue “archive”")
	p.fits("missing-finder", "")
	p.press("the queue “archive”")
	p.says("1 message found with the ID “order-18”")
}

// A consumer rejects everything, and the dead-letter exchange is misspelt. Declaring it is only half of the repair.
func TestIncident_RejectedIntoNothing(t *testing.T) {
	n := start(t)
	n.declare("payments", n.name(), map[string]any{"x-dead-letter-exchange": "dlxx"})
	p := n.asGuest()
	p.visit("health")
	p.says("The dead-letter exchange “dlxx” does not exist")
	p.press("payments")
	deliveries := n.consume("validator", "payments", 0)
	reject := func(count int) {
		n.put("payments", count, "%d")
		for range count {
			must.OK(t, (<-deliveries).Reject(false))
		}
	}
	reject(20)
	p.says("100 % of recent messages were rejected by a consumer, and go to the bin")
	p.fits("rejected-queue", "Discarded")
	n.must(http.MethodPut, "/exchanges/%2F/dlxx", map[string]any{"type": "direct"})
	reject(20)
	p.says("No binding of “dlxx” matches them")
}

func TestIncident_DelayedIntoNothing(t *testing.T) {
	n := start(t)
	n.queue("wait")
	n.must(http.MethodPut, "/policies/%2F/wait", map[string]any{"pattern": "^wait", "definition": map[string]any{"message-ttl": 300, "dead-letter-exchange": "dlxx"}})
	keepPublishing(t, n.named("scheduler"), "wait", 5)
	p := n.asGuest()
	p.visit("health")
	p.says("“dlxx” does not exist")
	p.says("recent messages expired, and go to the bin")
	p.lacks("Raise the TTL")
	p.lacks("Start a consumer")
	p.lacks("then dead-lettered")
	p.fits("delayed-health", "")
}

func TestIncident_OneDeduplicationKey(t *testing.T) {
	n := start(t)
	n.declare("orders", n.name(), map[string]any{"x-message-deduplication": true, "x-deduplication-header": "message_id"})
	ch := n.named("checkout")
	for range 50 {
		must.OK(t, ch.Publish("", "orders", false, false, amqp.Publishing{MessageId: "undefined"}))
	}
	p := n.asGuest()
	p.visit("health")
	p.says("98 % of recent messages were dropped as duplicates")
	p.says("its own deduplication key")
}
