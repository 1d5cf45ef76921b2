package console

import (
	"net/http"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Problems of a node or a queue are explained on every relevant page.
func TestOperator_SeesProblems(t *testing.T) {
	n := start(t)
	p := n.asGuest()

	n.must(http.MethodPut, "/settings/disk-free-limit", map[string]any{"value": "1000000GiB"})
	for _, page := range []string{"", "queues", "health"} {
		p.visit(page)
		p.says("Disk alarm on " + n.name())
		p.says("Publishers are blocked")
	}
	n.must(http.MethodPut, "/settings/disk-free-limit", map[string]any{"value": "1MiB"})
	p.until("the alarm to be over", "!document.body.innerText.includes('Disk alarm')")

	n.queue("held")
	n.put("held", 151, "message %d")
	ch := n.Channel()
	n.hang("hoarder", "held", 0)
	if err := ch.Publish("amq.direct", "nowhere", false, false, amqp.Publishing{}); err != nil {
		t.Fatal(err)
	}
	p.visit("health")
	p.says("Some messages were unroutable")
	p.says("“hoarder” (user “guest”) has acknowledged nothing for")
	p.visit("queues", "/", "held")
	p.says("It holds 150 messages")
}

// A stuck queue stands out in the list, and its page names the connections behind it.
func TestOperator_SeesTheCulprit(t *testing.T) {
	n := start(t)
	n.queue("mail")
	n.stick("mail")
	p := n.asGuest()
	p.visit("queues")
	p.says("stuck")
	p.press("mail")
	p.says("Held by mailer (10)")
	p.until("one advice", "document.querySelectorAll('main .note').length === 1")
	p.press("Clients")
	p.until("the publisher", "document.querySelector('table[aria-label=Publishers]')?.innerText.includes('shop')")
	p.until("the consumer", "document.querySelector('table[aria-label=Consumers]')?.innerText.includes('mailer')")
	p.press("mailer")
	p.is("mailer")
}

// A consumer that requeues every message is reported as a redelivery loop.
func TestOperator_SeesARedeliveryLoop(t *testing.T) {
	n := start(t)
	n.queue("loop")
	n.put("loop", 3, "message %d")
	ch := n.Channel()
	got, err := ch.Consume("loop", "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	go func() { // until the node ends
		for d := range got {
			if d.Nack(false, true) != nil {
				return
			}
		}
	}()
	p := n.asGuest()
	p.visit("health")
	p.says("Redelivery loops")
	p.visit()
	p.says("Redelivery loops: loop")
}

// A queue type that does not support one key ignores the whole policy, and the console says so.
func TestOperator_SeesAnIgnoredPolicy(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, at("queues", "/", "orders"), map[string]any{"durable": true, "arguments": map[string]any{"x-queue-type": "quorum"}})
	n.must(http.MethodPut, at("policies", "/", "mirrored"), map[string]any{"pattern": "^orders", "definition": map[string]any{"ha-mode": "all", "max-length": 5}})
	const why = "A quorum queue does not support ha-mode, so it ignores the whole policy."
	p := n.asGuest()
	p.visit("queues", "/", "orders")
	p.says("The policy “mirrored” does not apply to this queue")
	p.says(why)
	p.visit("policies")
	p.says("not for quorum queues")
	p.follow(address("policies") + "?vhost=%2F&edit=mirrored")
	p.says("1 quorum queue ignores it")
	p.says(why)
}

// On a phone, the queue list shows the message counts.
func TestOperator_SeesCountsOnAPhone(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.queue("invoices.of.the.european.branch.with.a.long.name")
	n.put("orders", 37, "message %d")
	p := n.asGuest()
	p.resize(390, 844)
	p.visit("queues")
	p.says("orders")
	for _, head := range []string{"Ready", "Unacked", "Total"} {
		p.until("the column "+head+" to be in sight", `[...document.querySelectorAll('main th')].some((th) => th.innerText.trim() === `+text(head)+` && th.getBoundingClientRect().right <= innerWidth)`)
	}
	p.says("37")
}

// After a restart, the totals include queued messages before any client touches their queue.
func TestOperator_SeesTheBacklogAfterARestart(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.put("orders", 4321, "message %d")
	n.Stop()
	n.Restart()
	p := n.asGuest()
	p.visit()
	p.until("the backlog to be in the totals", `/4[,.\u202f\u00a0 ]?321/.test(document.querySelector('main').innerText)`)
}

// A publisher blocked by an alarm is notified and shown as blocked. It resumes when the alarm clears.
func TestOperator_SeesBlockedPublishers(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.must(http.MethodPut, "/settings/disk-free-limit", map[string]any{"value": "1000000GiB"})
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	told := c.NotifyBlocked(make(chan amqp.Blocking, 2))
	ch, err := c.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if err := ch.Confirm(false); err != nil {
		t.Fatal(err)
	}
	confirmed, err := ch.PublishWithDeferredConfirm("", "orders", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
	if err != nil {
		t.Fatal(err)
	}
	if b := <-told; !b.Active {
		t.Errorf("told %+v", b)
	}
	p := n.asGuest()
	p.visit("connections")
	p.says("blocked")
	n.must(http.MethodPut, "/settings/disk-free-limit", map[string]any{"value": "1MiB"})
	if !confirmed.Wait() {
		t.Error("refused")
	}
	if b := <-told; b.Active {
		t.Errorf("then told %+v", b)
	}
	p.until("the connection to run again", "!document.querySelector('main').innerText.includes('blocked')")
}
