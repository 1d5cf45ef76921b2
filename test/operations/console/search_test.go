package console

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"testing"

	"amqpd/test/internal/must"

	amqp "github.com/rabbitmq/amqp091-go"
)

// keepsAll declares a queue whose acknowledged messages stay in the bin.
func (n *console) keepsAll(queue string) {
	n.must(http.MethodPut, at("policies", "/", queue), map[string]any{"pattern": "^" + queue + "$", "definition": map[string]any{"bin-keeps": "all"}})
	n.queue(queue)
}

// order publishes a persistent message that names a customer.
func order(t *testing.T, ch *amqp.Channel, queue, id, customer string) {
	t.Helper()
	must.OK(t, ch.Publish("", queue, false, false, amqp.Publishing{
		DeliveryMode: amqp.Persistent, MessageId: id, Headers: amqp.Table{"customer": customer}, Body: []byte(`{"order":"` + id + `"}`),
	}))
}

// settle lets the consumer "billing" take count messages. It rejects those with the given IDs, and acknowledges the others.
func settle(t *testing.T, ch *amqp.Channel, queue string, count int, rejected ...string) {
	t.Helper()
	deliveries, err := ch.Consume(queue, "billing", false, false, false, false, nil)
	must.OK(t, err)
	for range count {
		d := <-deliveries
		if slices.Contains(rejected, d.MessageId) {
			must.OK(t, d.Reject(false))
		} else {
			must.OK(t, d.Ack(false))
		}
	}
	must.OK(t, ch.Cancel("billing", false))
}

// hasFate waits until the bin's histories have a number of messages with one fate.
func (p *page) hasFate(fate string, want int) {
	p.t.Helper()
	p.wait(fmt.Sprint(want, " ", fate, " messages"), func() (bool, string) {
		var list []struct{ Fates map[string]int }
		p.node.api(http.MethodGet, "/bin", nil, &list)
		got := 0
		for _, removal := range list {
			got += removal.Fates[fate]
		}
		return got == want, fmt.Sprint("the bin has ", got)
	})
}

// viewer returns a function that checks the layout of the present view and, if AXE is set, its accessibility in both themes.
func (p *page) viewer(t *testing.T) func(view string) {
	if os.Getenv("AXE") == "" {
		return func(view string) { p.fits(view, "") }
	}
	check := p.loadAxe(readAxe(t))
	return func(view string) {
		p.fits(view, "")
		for _, theme := range []string{"dark", "light"} {
			p.eval("(document.documentElement.dataset.theme = "+text(theme)+", true)", new(bool))
			p.until("the colours", "document.getAnimations().every(a => !(a instanceof CSSTransition))")
			check(view + " in " + theme)
		}
	}
}

func TestSearch_WhatHappenedToAnOrder(t *testing.T) {
	n := start(t)
	n.keepsAll("orders")
	n.queue("mail")
	ch := n.named("shop")
	p := n.asGuest()
	look := p.viewer(t)
	order(t, ch, "orders", "order-4711", "7")
	order(t, ch, "orders", "order-4712", "8")
	settle(t, ch, "orders", 2, "order-4711")
	p.hasFate("acked", 1)
	order(t, ch, "orders", "order-4711", "7")
	settle(t, ch, "orders", 1)
	p.hasFate("acked", 2)
	order(t, ch, "mail", "order-4711", "7")
	n.Shows("/api/queues/%2F/mail?columns=messages", `"messages":1}`)

	p.visit("messages")
	look("search-blank")
	p.fill("Message ID", "order-4711")
	p.press("Find messages")
	p.says("3 matches ·")
	p.until("the fates in order of time", `/Rejected · orders.*Acknowledged · orders[^\n]*by guest, billing/s.test(document.querySelector('.found-list').innerText)`)
	p.says("In the queue “mail”")
	p.lacks("order-4712")
	p.lacks("redelivered")
	look("search-order")
	p.until("a browser that has not stored the search", "!JSON.stringify({ ...localStorage }).includes('4711')")

	p.fill("Message ID", "order-1")
	p.press("Find messages")
	p.says("Acknowledged messages are kept only if a policy gives their queue bin-keeps=all")
	look("search-nothing")

	p.visit("queues", "/", "orders")
	p.says("The history reaches back to")
	look("search-history")
	p.press("Search the history")
	p.says("3 matches ·")
	p.says("order-4712")

	p.visit("bin")
	p.says("2 acknowledged")
	p.fits("search-bin", "removals")
	p.press("Undo: 1 message from the history of the queue “orders”")
	p.says("The history keeps its 2 acknowledged messages")
	p.press("Bring back")
	p.says("1 message brought back")
	p.hasFate("acked", 2)

	p.follow(address("policies") + "?vhost=%2F&edit=orders")
	p.until("the value all", "[...document.querySelectorAll('main select')].some(e => e.value === 'all' && [...e.options].some(o => o.value === 'dropped'))")
}

// There are more matches than the page shows, so the replay cannot go by the rows.
func TestSearch_ReplayWhatABadDeployAcknowledged(t *testing.T) {
	const bad = 450
	n := start(t)
	n.keepsAll("orders")
	ch := n.named("shop")
	p := n.asGuest()
	look := p.viewer(t)
	order(t, ch, "orders", "good", "8")
	for i := range bad {
		order(t, ch, "orders", fmt.Sprint("bad-", i), "7")
	}
	order(t, ch, "orders", "bad-rejected", "7")
	settle(t, ch, "orders", bad+2, "bad-rejected")
	p.hasFate("acked", bad+1)

	p.visit("messages")
	p.fill("Body contains", "bad-")
	p.fill("Fate", "Acknowledged")
	p.press("Find messages")
	p.says("450 matches · the first 200 that were found are shown")
	p.clickOn(".m-tick input")
	p.press("Replay checked")
	p.says("A replay repeats side effects")
	p.press("Replay 1 message")
	p.says("1 message replayed")
	p.press("Close")
	p.says("449 matches ·")

	p.press("Replay all matches")
	p.says("This includes acknowledged messages")
	look("search-replay")
	p.press("Replay 449 messages")
	p.says("449 messages replayed")
	p.press("Close")
	p.says("No message matches")
	if got := n.ready("orders"); got != bad {
		t.Errorf("the queue has %d messages", got)
	}
	p.hasFate("acked", 1)
	p.hasFate("rejected", 1)
}

// Without a fate, a replay takes every match in the bin, as the question says.
func TestSearch_ReplayByTimeFromSeveralRemovals(t *testing.T) {
	const purged = 210
	n := start(t)
	n.keepsAll("orders")
	ch := n.named("shop")
	p := n.asGuest()
	for i := range purged + 2 {
		order(t, ch, "orders", fmt.Sprint(i), "7")
		if i == 1 {
			settle(t, ch, "orders", 2, "0")
		}
	}
	p.hasFate("acked", 1)
	n.Shows("/api/queues/%2F/orders?columns=messages", fmt.Sprintf(`"messages":%d}`, purged))
	n.must(http.MethodDelete, "/queues/%2F/orders/contents", nil)

	p.visit("messages")
	findSince := func(local string) {
		p.eval(`(e => (e.value = `+text(local)+`, e.dispatchEvent(new Event('input'))))(document.querySelector('.finder [type=datetime-local]'))`, new(bool))
		p.press("Find messages")
	}
	findSince("2200-01-01T00:00")
	p.says("No message matches")
	findSince("2020-01-01T00:00")
	p.says("212 matches ·")
	p.says("only in the bin")
	p.press("Replay all matches")
	p.says("This includes acknowledged messages")
	p.press("Replay 212 messages")
	p.says("212 messages replayed")
	if got := n.ready("orders"); got != purged+2 {
		t.Errorf("the queue has %d messages", got)
	}
}

func TestSearch_EraseACustomer(t *testing.T) {
	n := start(t)
	n.keepsAll("orders")
	n.queue("mail")
	n.must(http.MethodPut, "/queues/%2F/log", map[string]any{"durable": true, "arguments": map[string]any{"x-queue-type": "stream"}})
	ch := n.named("shop")
	p := n.asGuest()
	look := p.viewer(t)
	for _, queue := range []string{"log", "mail", "orders"} {
		for i, customer := range []string{"7", "7", "8"} {
			order(t, ch, queue, fmt.Sprint(queue, i), customer)
		}
	}
	settle(t, ch, "orders", 3)
	p.hasFate("acked", 3)
	n.must(http.MethodDelete, "/queues/%2F/mail/contents", nil)
	order(t, ch, "mail", "waiting", "7")
	n.Shows("/api/queues/%2F/mail?columns=messages", `"messages":1}`)
	n.Shows("/api/queues/%2F/log?columns=messages", `"messages":3}`)

	p.visit("messages")
	p.fill("Header", "customer=7")
	p.press("Find messages")
	p.says("7 matches ·")
	p.clickOn(".m-tick input")
	p.press("Erase checked")
	p.press("Erase for good")
	p.says("1 message erased from the bin")
	p.says("2 messages in the stream “log”")
	p.press("Close")
	p.says("6 matches ·")

	p.press("Erase all matches")
	p.says("Erase 3 messages from the bin?")
	look("search-erase")
	p.press("Erase for good")
	for _, words := range []string{"3 messages erased from the bin", "1 message in the queue “mail”", "2 messages in the stream “log”"} {
		p.says(words)
	}
	look("search-erased")
	p.press("Close")
	p.says("3 matches ·")
	p.fill("Header", "customer=8")
	p.press("Find messages")
	p.says("2 in the bin")
}

// The node's answers are replaced by those of an endless search with omissions, which no small test could cause.
func TestSearch_SaysWhatItHasNotSeen(t *testing.T) {
	p := start(t).asGuest()
	look := p.viewer(t)
	p.visit("messages")
	p.eval(`(() => {
		const real = window.fetch;
		const page = {
			messages: [], next: 'more', examined: 5, not_searched: ['The bin of amqpd@n2 did not answer.'],
			gaps: [{ id: 'h1', reason: 'history', queue: 'orders', not_kept: 3, complete_since: '2027-01-01T00:00:00Z' }],
		};
		window.fetch = (url, options) => {
			if (!url.includes('api/find/')) return real(url, options);
			if (!url.includes('cursor=')) return Promise.resolve(Response.json(page));
			return new Promise((_, reject) => options.signal.addEventListener('abort', () => reject(options.signal.reason)));
		};
		return true;
	})()`, new(bool))
	p.fill("Message ID", "4711")
	p.press("Find messages")
	p.says("Searching … 0 matches so far · 5 messages examined")
	p.press("Stop")
	for _, words := range []string{"The search has not finished", "The bin of amqpd@n2 did not answer", "There was no room for 3 messages"} {
		p.says(words)
	}
	p.lacks("No message matches")
	look("search-omissions")
}
