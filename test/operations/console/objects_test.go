package console

import (
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/chromedp/chromedp/kb"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func TestQueueLife(t *testing.T) {
	n := start(t)
	p := n.asGuest()

	p.press("Exchanges")
	p.press("Add an exchange")
	p.fill("Name", "orders")
	p.fill("Type", "topic")
	p.press("Add exchange")
	p.is("orders")

	p.press("Queues")
	p.press("Add a queue")
	p.fill("Name", "new/orders")
	p.press("Add queue")
	p.is("new/orders")
	p.press("Bindings")
	p.fill("From exchange", "orders")
	p.fill("Routing key", "order.#")
	p.press("Bind")
	p.says("Bound to “orders”")
	if status := n.api(http.MethodGet, at("bindings", "/", "e", "orders", "q", "new/orders", "order.%23"), nil, nil); status != http.StatusOK {
		t.Fatalf("the binding is not there: %d", status)
	}

	p.visit("exchanges", "/", "orders")
	p.is("orders")
	p.fold("Publish message")
	p.fill("Routing key", "order.17")
	p.fill("Payload", `{"order":17,"who":"<b>x</b>"}`)
	p.press("Publish message")
	p.says("Message published")
	p.fill("Routing key", "nowhere")
	p.press("Publish message")
	p.says("not routed")
	p.lacks("no match yet")
	n.must(http.MethodPost, at("bindings", "/", "e", "orders", "q", "new/orders"), map[string]any{"routing_key": "odrer.*"})
	p.until("the mark", `/odrer\.\*\s+no match yet/.test(document.querySelector('main').innerText)`)

	p.visit("queues", "/", "new/orders")
	p.press("Browse messages")
	p.says(`"who": "<b>x</b>"`)
	if got := n.ready("new/orders"); got != 1 {
		t.Fatalf("%d messages after browsing, want 1", got)
	}
	p.visit("queues", "/", "new/orders")
	p.press("Publish and get")
	p.fill("Ack mode", "ack_requeue_false")
	p.press("Get messages")
	p.says("order.17")
	must.Eventually(t, "the queue to be empty", func() bool { return n.ready("new/orders") == 0 })

	n.put("new/orders", 3, "message %d")
	p.press("More actions")
	p.press("Purge messages")
	p.says("What will be removed")
	p.press("Purge messages")
	must.Eventually(t, "the purge", func() bool { return n.ready("new/orders") == 0 })
	p.until("the dialog to close", "!document.querySelector('dialog[open]')")
	p.press("More actions")
	p.press("Delete queue")
	p.says("What will be removed")
	p.press("Delete queue")
	p.is("Queues")
	n.gone(at("queues", "/", "new/orders"))
}

func TestChangeArguments(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, at("queues", "/", "orders"), map[string]any{"durable": true, "arguments": map[string]any{"x-message-ttl": 600000, "x-max-priority": 3}})
	n.put("orders", 5, "order %d")
	p := n.asGuest()
	p.expect("status of 400")
	p.visit("queues", "/", "orders")
	p.press("More actions")
	p.press("Change arguments")
	p.says("These cannot be changed: x-max-priority")
	p.press("Remove x-message-ttl")
	p.addSetting("Max length")
	p.fill("Value 1", "-1")
	p.press("Save arguments")
	p.says("The broker rejected the request")
	p.fill("Value 1", "2")
	p.press("Save arguments")
	p.asks("orders will drop 3 messages at once, because max-length will be 2.")
	p.press("Save anyway")
	p.says("Arguments of “orders” changed")
	var q struct{ Arguments map[string]int }
	if n.api(http.MethodGet, at("queues", "/", "orders"), nil, &q); !maps.Equal(q.Arguments, map[string]int{"x-max-length": 2, "x-max-priority": 3}) {
		t.Errorf("the arguments are %v", q.Arguments)
	}
	must.Eventually(t, "the limit to apply", func() bool { return n.ready("orders") == 2 })

	p.press("Publish")
	p.until("the form to have the focus", "document.activeElement.matches('form[aria-label=\"Publish message\"] textarea')")
	p.visit("queues")
	p.press("Add a queue")
	p.fill("Add a setting", "")
	p.keys(kb.ArrowDown)
	p.says("x-max-length")
	p.lacks("x-queue-mode") // these have no effect
	p.lacks("x-queue-version")
	p.fits("add-queue", "")
	p.keys(kb.Escape)
	p.until("only the list to close", "document.querySelector('dialog[open] [role=listbox]').hidden")
}

// An error is explained in the form that caused it, and the form keeps its values.
func TestErrors(t *testing.T) {
	n := start(t)
	n.queue("taken")
	p := n.asGuest()
	p.expect("status of 400")
	p.expect("status of 404")
	p.expect(unauthorized) // the API's response to reserved names
	p.press("Queues")
	p.press("Add a queue")
	p.fill("Name", "taken")
	p.fill("Durability", "Transient")
	p.press("Add queue")
	p.says("It already exists with different properties")
	p.says("inequivalent arg 'durable'")
	p.fill("Name", "amq.mine")
	p.press("Add queue")
	p.says("reserved")
	p.press("Close dialog")
	p.visit("queues", "/", "missing")
	p.says("It may have been deleted")
	p.visit("no", "such", "page")
	p.says("Page not found")
}

func TestCloseConnection(t *testing.T) {
	n := start(t)
	c, err := amqp.DialConfig("amqp://guest:guest@"+n.Addr, amqp.Config{Properties: amqp.Table{"connection_name": "to be closed"}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	closed := c.NotifyClose(make(chan *amqp.Error, 1))
	p := n.asGuest()
	p.press("Connections")
	p.press("to be closed")
	p.is("to be closed")
	p.fill("Reason", "tidying up")
	p.press("Force close")
	p.says("What will be lost")
	p.press("Force close")
	select {
	case reason := <-closed:
		if reason == nil || !strings.Contains(reason.Reason, "tidying up") {
			t.Fatalf("the client is told %v", reason)
		}
	case <-time.After(node.Patience):
		t.Fatal("the client is not told")
	}
	p.is("Connections")
}

func TestLiveRates(t *testing.T) {
	n := start(t)
	n.queue("busy")
	p := n.asGuest()
	p.eval("(window.sameDocument = true)", new(bool))
	ch := n.Channel()
	stop := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for pace := time.NewTicker(2 * time.Millisecond); ; {
			select {
			case <-stop:
				pace.Stop()
				return
			case <-pace.C:
				if ch.Publish("", "busy", false, false, amqp.Publishing{Body: []byte("x")}) != nil {
					return
				}
			}
		}
	}()
	defer func() { close(stop); <-ended }()
	p.until("the rate to move", "[...document.querySelectorAll('.tile')].some(e => /published/.test(e.textContent) && !/^0\\/s/.test(e.textContent))")
	p.until("the chart of rates", "[...document.querySelectorAll('.chart')].some(e => /Publish/.test(e.textContent) && e.querySelector('canvas'))")
	p.visit("queues", "/", "busy")
	const total = "Number([...document.querySelectorAll('main tr')].find(r => r.textContent.startsWith('Ready'))?.querySelector('td').textContent.replace(/\\D/g, '') || 0)"
	p.until("messages to be counted", "(window.counted = "+total+") > 0")
	p.until("the count to rise", total+" > window.counted")
	p.until("no reload to have happened", "window.sameDocument")
}
