package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/must"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// A night has five incidents among much routine. The page shows each of them with its cause, without any filter.
func TestTimeline_FiveIncidentsOfANight(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.queue("mail")
	n.put("orders", 12, "order %d")
	n.must(http.MethodDelete, "/queues/%2F/orders/contents", nil)
	n.must(http.MethodPut, "/policies/%2F/cap", map[string]any{"pattern": "^orders$", "definition": map[string]any{"max-length": 5}})

	ch := n.Channel()
	if _, err := ch.Consume("mail", "mailer", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	n.put("mail", 1, "mail %d")
	if err := ch.Close(); err != nil {
		t.Fatal(err)
	}
	n.put("mail", 30, "mail %d")
	n.Shows("/api/timeline?routine=false", "no consumers")

	n.must(http.MethodPut, "/settings/memory-limit", map[string]any{"value": "1MiB"})
	n.Shows("/api/timeline", "Memory alarm")
	for i := range 20 {
		n.queue(fmt.Sprint("report.", i))
		n.must(http.MethodDelete, fmt.Sprint("/queues/%2F/report.", i), nil)
	}
	time.Sleep(time.Second) // the node writes its records four times a second
	n.Kill()
	n.Restart()

	p := n.asGuest()
	p.press("Timeline")
	p.says("crashed: it ended without shutting down")
	p.says("Publishers are blocked")
	p.says("when the node went down")
	p.says("User “guest” purged 12 messages from queue “orders”")
	p.says("Its last consumer had the user “guest”")
	p.says(`User “guest” set policy “cap” to {"max-length":5}`)
	p.says("19 more like this")
	p.lacks("declared queue")
	p.fits("timeline", "")

	p.tabTo("the folded events", func(f focused) bool { return strings.HasPrefix(f.Name, "19 more like this") })
	p.keys(kb.Enter)
	p.says("deleted queue “report.0”")
	p.tabTo("the link", func(f focused) bool { return f.Name == "Hide queue.delete events" }, chromedp.ModifierShift)
	p.keys(kb.Enter)
	p.until("the deletions to go", "!document.querySelector('main').innerText.includes('more like this')")
	p.press("Show routine events")
	p.says("logged in")
	p.fold("Filters")
	p.fill("Queue", "orders")
	p.press("Find events")
	p.says("declared queue “orders”")
	p.reload() // the search is in the URL
	p.says("set policy “cap”")
	p.lacks("crashed")
	p.fits("timeline-filtered", "")
	p.follow(address("timeline") + "?to=1000")
	p.says("No event matches")
	p.press("Reset filters")
	p.press("Queue orders")
	p.is("orders")
}

// The minutes before a crash are what an operator looks for, so the other nodes must not forget them.
func TestCharts_KeepThePastOfANodeThatCrashed(t *testing.T) {
	nodes := cluster(t, 3)
	const memory = "/api/nodes/amqpd@n2?node_stats_age=600&node_stats_incr=5&columns=mem_used_details"
	const used, absent = `"sample":[1-9]\d*,[^{]*\{`, `"sample":0,[^{]*\{`
	nodes[0].Shows(memory, used+used)
	nodes[1].Kill()
	nodes[0].Shows("/api/nodes/amqpd@n2", `"running":false`)
	down := time.Now().UnixMilli()
	must.Eventually(t, "a sample without the node", func() bool {
		var own struct {
			Memory struct{ Samples []struct{ Timestamp int64 } } `json:"mem_used_details"`
		}
		nodes[0].api(http.MethodGet, "/nodes/amqpd@n1?node_stats_age=5&node_stats_incr=5", nil, &own)
		return len(own.Memory.Samples) > 1 && own.Memory.Samples[1].Timestamp > down
	})
	nodes[1].Restart()
	nodes[0].Shows(memory, used+"("+absent+")+"+used)
	p := nodes[0].asGuest()
	p.visit("nodes", "amqpd@n2")
	p.says("Gaps: no data")
	if p.offers("Reset statistics") { // this node has drawn the charts, and would keep them
		t.Error("the page of another node offers to reset that node's statistics")
	}
}

func TestTimeline_CountsLossesWithinTheScope(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.put("orders", 9, "order %d")
	for range 5 {
		n.must(http.MethodDelete, "/queues/%2F/orders/contents", nil)
	}
	n.put("orders", 500, "order %d")
	if _, err := n.Channel().QueueDelete("orders", false, false, false); err != nil {
		t.Fatal(err)
	}
	n.must(http.MethodPut, "/vhosts/shop", map[string]any{})
	n.must(http.MethodPut, "/policies/shop/cap", map[string]any{"pattern": ".", "definition": map[string]any{"max-length": 5}})
	p := n.asGuest()
	p.press("Timeline")
	p.says("deleted queue “orders” with 500 messages")
	p.says("purged 9 messages")
	p.says("3 more like this")
	p.fits("timeline-losses", "")
	p.fill("Scope", "shop")
	p.until("the events of the scope", "!document.querySelector('main').innerText.includes('orders')")
	p.says("set policy “cap”")
	p.says("started")
}
