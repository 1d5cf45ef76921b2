package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/must"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp/kb"
	amqp "github.com/rabbitmq/amqp091-go"
)

// The tests in this file are about pages that could say something untrue.

func TestTruth_ALostNodeAndItsQueues(t *testing.T) {
	nodes := cluster(t, 3)
	n := nodes[0]
	for i := range 5 {
		nodes[2].declare(fmt.Sprint("safe", i), "amqpd@n3", quorum)
	}
	for i := range 3 {
		n.declare(fmt.Sprint("alone", i), "amqpd@n3", map[string]any{})
	}
	p := n.asGuest()
	look := p.viewer(t)
	nodes[2].Kill()
	p.visit("health")
	p.until("the tile", `/1\s+critical, with 3 consequences/i.test(document.querySelector('.tiles').innerText)`)
	p.says("This is a consequence of a node that is down.")
	look("health-consequences")
	p.enter("What happened earlier")
	p.until("the queues that are down", `/3 queues became unavailable \((“alone\d”(, )?){3}\)/.test(document.body.innerText)`)
	p.until("the queues that have moved", `/failed over to amqpd@n\d \(“safe\d”/.test(document.body.innerText)`)
	look("timeline-failover")
}

func TestTruth_FindingsAfterARestart(t *testing.T) {
	n := start(t)
	n.queue("held")
	n.must(http.MethodPut, "/queues/%2F/held/pause", map[string]any{})
	n.must(http.MethodPut, "/queues/%2F/brief", map[string]any{"durable": true})
	n.put("brief", 1, "order %d")
	n.must(http.MethodPut, "/policies/%2F/brief", map[string]any{"pattern": "^brief$", "definition": map[string]any{"expires": 1}})
	n.Shows("/api/timeline", "Deliveries are paused", "deleted automatically")
	pausedSince := func() int64 {
		var report struct {
			Findings []struct {
				Kind  string
				Since int64
			}
		}
		n.api(http.MethodGet, "/health/findings", nil, &report)
		for _, f := range report.Findings {
			if f.Kind == "paused" {
				return f.Since
			}
		}
		return 0
	}
	stopped := time.Now().UnixMilli()
	n.Stop() // unlike a kill, this is sure to save the trail, and it ends the node's findings in the same way
	n.Restart()
	must.Eventually(t, "the finding to keep its beginning", func() bool {
		since := pausedSince()
		return since > 0 && since <= stopped
	})
	p := n.asGuest()
	p.visit("timeline")
	p.says("The queue was deleted automatically")
	p.lacks("when the node went down")
	p.until("no link to the deleted queue", `!document.querySelector('main a[href*="/brief"]')`)
	p.viewer(t)("timeline-deleted")
}

func TestTruth_AChartHasAllDigits(t *testing.T) {
	n := start(t)
	n.queue("orders")
	ch := n.named("shop")
	for range 12345 {
		must.OK(t, ch.Publish("", "orders", false, false, amqp.Publishing{}))
	}
	p := n.asGuest()
	p.visit("queues", "/", "orders")
	p.until("the legend", `document.querySelector('[aria-label^="Queued messages: Ready 12,345"]')`)
	p.wait("the tooltip", func() (has bool, tip string) {
		var box struct{ Right, Y float64 }
		p.eval("(e => (e.scrollIntoView({block: 'center'}), e.getBoundingClientRect().toJSON()))(document.querySelector('.u-over'))", &box)
		for _, inset := range []float64{3, 1} {
			p.run(command(input.DispatchMouseEvent, input.DispatchMouseEventParams{Type: "mouseMoved", X: box.Right - inset, Y: box.Y + 40}))
		}
		p.eval("document.querySelector('.chart-tip').textContent", &tip)
		return strings.Contains(tip, "Ready  12,345"), tip
	})
	p.viewer(t)("chart-digits")
}

func TestTruth_BackToTheNodesDefaultQueueType(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/vhosts/shop", map[string]any{"default_queue_type": "quorum"})
	p := n.asGuest()
	p.visit("vhosts")
	p.fill("Name", "shop")
	p.says("This virtual host exists")
	p.fill("Default queue type", "Node default")
	p.enter("Update virtual host")
	p.says("Virtual host “shop” updated")
	n.Shows("/api/vhosts/shop", `"default_queue_type":"classic"`, `"metadata":\{"description":"","tags":\[\]\}`)
}

func TestTruth_ClosingAConnectionRequeues(t *testing.T) {
	n := start(t)
	n.queue("jobs")
	n.put("jobs", 9, "job %d")
	n.consume("worker", "jobs", 7)
	n.Shows("/api/connections", `"messages_unacknowledged":7`)
	var connections []struct{ Name string }
	n.api(http.MethodGet, "/connections", nil, &connections)
	p := n.asGuest()
	p.visit("connections", connections[0].Name)
	p.fill("Reason", "stuck")
	p.keys(kb.Enter)
	p.asks("7 unacknowledged messages will be requeued")
	p.until("the losses", `!/unacknowledged/.test(document.querySelector('dialog .note').innerText)`)
	p.viewer(t)("connection-close")
	p.enter("Force close")
	p.says("Connection closed")
}

func TestTruth_TopologyDrawsAlternateExchanges(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/exchanges/%2F/orders", map[string]any{"type": "direct", "arguments": map[string]any{"alternate-exchange": "rest"}})
	n.must(http.MethodPut, "/exchanges/%2F/mail", map[string]any{"type": "direct"})
	n.must(http.MethodPut, "/exchanges/%2F/rest", map[string]any{"type": "fanout"})
	n.must(http.MethodPut, "/policies/%2F/rest", map[string]any{"pattern": "^(mail|orders)$", "definition": map[string]any{"alternate-exchange": "amq.fanout"}})
	n.queue("unsorted")
	n.bind("rest", "unsorted", "", map[string]any{})
	p := n.asGuest()
	p.visit("topology")
	lines := func(selector, want string) {
		t.Helper()
		p.until("the lines "+want, "[...document.querySelectorAll('"+selector+" title')].map(e => e.textContent).join('; ') === "+text(want))
	}
	lines("path.alternate", "mail passes what it cannot route to amq.fanout; orders passes what it cannot route to rest")
	p.viewer(t)("topology-alternate")
	p.tabTo("the exchange", func(f focused) bool { return f.Name == "Published to" })
	p.keys("orders")
	lines("path.alternate:not(.dim)", "orders passes what it cannot route to rest")
}
