package console

import (
	"net/http"
	"testing"
)

// waitingQueue declares the queue "orders" with a delayed message, and a prepared one that is overdue at once.
func (n *console) waitingQueue() {
	n.t.Helper()
	n.must(http.MethodPut, "/queues/%2F/orders", map[string]any{"durable": true, "arguments": map[string]any{
		"x-delayed-delivery": true, "x-prepared-messages": true, "x-prepare-timeout": 100, "x-delayed-retry-min": 1000,
	}})
	for header, value := range map[string]any{"x-delay": 3_600_000, "x-prepare": "tx-1"} {
		n.must(http.MethodPost, "/exchanges/%2F/amq.default/publish", map[string]any{
			"properties": map[string]any{"headers": map[string]any{header: value}}, "routing_key": "orders", "payload": header, "payload_encoding": "string",
		})
	}
}

// An operator sees the waiting messages, finds the undecided one from Health, and learns its ID.
func TestWaiting_CountsHealthAndBrowser(t *testing.T) {
	n := start(t)
	n.waitingQueue()
	p := n.asGuest()
	p.visit("health")
	p.says("Old undecided messages")
	p.visit("queues", "/", "orders")
	p.says("The queue has no check exchange")
	p.says("Every retry waits 1 s.")
	p.until("the chart to have both kinds", `/Delayed 1.*Prepared 1/.test(document.querySelector('[role=img][aria-label^="Queued messages"]')?.getAttribute('aria-label'))`)
	p.press("Browse messages")
	p.says("1 delayed, 1 prepared")
	p.fill("State", "prepared")
	p.says("1 of 2 messages shown")
	p.says("tx-1")
}

// With a state chosen, a move takes only the listed messages.
func TestWaiting_MoveTakesTheChosenState(t *testing.T) {
	n := start(t)
	n.waitingQueue()
	n.queue("later")
	n.put("orders", 2, `{"job":%d}`)
	p := n.asGuest()
	p.visit("messages", "/", "orders")
	p.fill("State", "delayed")
	p.says("1 of 4 messages shown")
	p.press("Move or copy")
	p.fill("Destination queue", "later")
	p.says("1 to “later”")
	p.press("Start move")
	p.transfer("1 message moved")
	p.says("messages that are delayed")
	if left := n.ready("orders"); left != 2 {
		t.Errorf("the source has %d ready messages", left)
	}
}

// The form shows the waits that retry settings result in, and then offers a classic queue the delivery limit.
func TestWaiting_FormShowsRetryWaits(t *testing.T) {
	n := start(t)
	p := n.asGuest()
	p.visit("queues")
	p.press("Add a queue")
	p.fill("Name", "mail")
	p.addSetting("First retry after")
	p.fill("Value 1", "1000")
	p.says("Every retry waits 1 s.")
	p.addSetting("Longest retry wait")
	p.fill("Value 2", "3500")
	p.says("Retries wait 1 s, 2 s, 3 s, then 3.5 s each.")
	p.addSetting("Retry multiplier")
	p.fill("Value 3", "1.2")
	p.says("Retries wait 1 s, 1.2 s, 1.4 s, 1.7 s, 2.1 s, 2.5 s, and so on up to 3.5 s.")
	p.addSetting("Delivery limit")
	p.fill("Value 4", "5")
	p.press("Add queue")
	p.is("mail")
	p.says("x-delivery-limit")
}

func TestAccessibility_Waiting(t *testing.T) {
	axe := readAxe(t)
	n := start(t)
	n.waitingQueue()
	p := n.asGuest()
	check := p.loadAxe(axe)
	p.visit("queues", "/", "orders")
	p.says("Oldest undecided")
	check("a queue with waiting messages")
	p.press("Browse messages")
	p.says("2 of 2 messages shown")
	check("waiting messages")
}
