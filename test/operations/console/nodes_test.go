package console

import (
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// declare declares a durable queue on a node.
func (n *console) declare(name, node string, arguments map[string]any) {
	n.t.Helper()
	n.must(http.MethodPut, at("queues", "/", name), map[string]any{"durable": true, "node": node, "arguments": arguments})
}

// leader returns the node that leads a queue.
func (n *console) leader(queue string) string {
	n.t.Helper()
	var q struct{ Node string }
	n.api(http.MethodGet, at("queues", "/", queue), nil, &q)
	return q.Node
}

// act opens the dialog of an action on a node.
func (p *page) act(node, action string) {
	p.t.Helper()
	p.press("Actions: " + node)
	p.press(action)
}

var quorum = map[string]any{"x-queue-type": "quorum"}

// Using only the console, the test drains, revives, rebalances, empties and removes a node.
func TestNodeActions(t *testing.T) {
	nodes := cluster(t, 3)
	n := nodes[0]
	n.declare("orders", "amqpd@n3", quorum)
	for _, name := range []string{"mail", "reports", "audit"} {
		n.declare(name, "amqpd@n3", map[string]any{})
	}
	n.put("mail", 2, "letter %d")
	p := n.asGuest()
	p.press("Cluster")

	p.act("amqpd@n3", "Drain")
	p.says("3 queues are down until the node is back")
	p.says("1 queue gets a new leader")
	p.press("Move the queues without replicas to other nodes")
	p.says("No queue is interrupted when the node stops")
	p.press("Drain node")
	p.says("It gets no new queues")
	for _, name := range []string{"orders", "mail", "reports", "audit"} {
		must.Eventually(t, name+" to move", func() bool { return n.leader(name) != "amqpd@n3" })
	}
	must.Eventually(t, "the messages to have moved", func() bool { return n.ready("mail") == 2 })

	p.act("amqpd@n3", "Revive")
	p.press("Revive node")
	p.until("the drain to end", "!document.querySelector('main').innerText.includes('draining')")
	p.press("Rebalance")
	p.says("1 queue is copied to another node")
	p.press("Start rebalance")
	must.Eventually(t, "a queue to return", func() bool {
		return strings.Contains(n.leader("mail")+n.leader("reports")+n.leader("audit"), "amqpd@n3")
	})

	p.act("amqpd@n3", "Leave")
	p.says("1 queue has one replica fewer")
	p.press("Start moving")
	p.says("It has no replicas left")
	nodes[2].Stop()
	p.act("amqpd@n3", "Remove")
	p.says("No queue is affected")
	p.press("Remove node")
	p.says("2 of 2")
	must.Eventually(t, "the messages to be kept", func() bool { return n.ready("mail") == 2 })
}

// A node that is down is named on every page, and removing it says which queues are lost.
func TestNodeIsDown(t *testing.T) {
	nodes := cluster(t, 3)
	n := nodes[0]
	n.declare("orders", "amqpd@n1", quorum)
	n.declare("mail", "amqpd@n3", map[string]any{})
	n.declare("reports", "amqpd@n3", map[string]any{})
	p := n.asGuest()
	nodes[2].Kill()
	p.says("Unavailable queues: mail and 1 more")
	p.until("the count beside Health", "document.querySelector('nav a[href=\"#/health\"] .trouble.bad')?.textContent === '1'")
	for _, page := range []string{"exchanges", "users", "health", "queues"} {
		p.visit(page)
		p.says("amqpd@n3 is down")
	}
	p.says("replica down")
	p.press("See the cluster")
	p.act("amqpd@n3", "Remove")
	p.says("2 queues are deleted with their messages")
	p.fill("Type “amqpd@n3” to confirm", "amqpd@n3")
	p.press("Remove node")
	n.gone(at("queues", "/", "mail"))
	p.until("all to be well", "!document.querySelector('.alarms, .trouble')")
}

// A queue that was lost with a replaced node says so, and can be brought back.
func TestNodeIsReplaced(t *testing.T) {
	nodes := cluster(t, 3)
	nodes[0].declare("mail", "amqpd@n3", map[string]any{})
	nodes[2].Stop()
	if err := os.RemoveAll(nodes[2].Data()); err != nil {
		t.Fatal(err)
	}
	nodes[2].Restart()
	p := nodes[0].asGuest()
	p.visit("queues", "/", "mail")
	p.says("Its only replica was lost with amqpd@n3")
	p.until("the button", "(() => { const e = document.querySelector('[aria-label^=\"Force promote\"]'); e?.click(); return !!e; })()")
	p.fill("Type “mail” to confirm", "mail")
	p.press("Force promote")
	p.until("the queue to be back", "!document.querySelector('main').innerText.includes('was lost')")
}

// Behind a round-robin load balancer a reload keeps the session, also after the death of the node that
// started it.
func TestSessionBehindABalancer(t *testing.T) {
	nodes := cluster(t, 3)
	var turn, first atomic.Int64
	balancer := httptest.NewServer(&httputil.ReverseProxy{FlushInterval: -1, ErrorLog: log.New(t.Output(), "", 0), Rewrite: func(r *httputil.ProxyRequest) {
		i := first.Load() + turn.Add(1)%(3-first.Load())
		if r.In.URL.Path == "/api/login" && r.In.Method == http.MethodPost {
			i = first.Load()
		}
		r.Out.URL.Scheme, r.Out.URL.Host = "http", nodes[i].HTTP
	}})
	t.Cleanup(func() { balancer.CloseClientConnections(); balancer.Close() })
	front := &console{&node.Node{HTTP: balancer.Listener.Addr().String()}, t}
	p := front.asGuest()
	p.expect("status of 502")
	p.expect("ERR_INCOMPLETE_CHUNKED_ENCODING")
	p.reload()
	p.is("Overview")
	first.Store(1)
	nodes[0].Kill()
	for range 3 {
		p.reload()
		p.says("amqpd@n1 is down")
	}
	p.until("the side bar to name the serving node", "/^amqpd@n[23]$/.test(document.querySelector('.where dd:last-child').textContent)")
}

// The other nodes have the samples of the time before a crash.
func TestNodeIsDown_KeepsItsCharts(t *testing.T) {
	began := time.Now()
	nodes := cluster(t, 3)
	n := nodes[0]
	must.Eventually(t, "two samples of the node", func() bool {
		var shown struct {
			Memory struct{ Samples []struct{ Sample int64 } } `json:"mem_used_details"`
		}
		n.api(http.MethodGet, "/nodes/amqpd@n3?node_stats_age=60&node_stats_incr=5", nil, &shown)
		values := map[int64]bool{}
		for _, s := range shown.Memory.Samples {
			values[s.Sample] = true
		}
		delete(values, 0)
		return len(values) >= 2
	})
	nodes[2].Kill()
	p := n.asGuest()
	p.follow(address("nodes", "amqpd@n3") + "?" + query("from", strconv.FormatInt(began.UnixMilli(), 10)))
	p.says("This node is down")
	p.says("Disk free")
	p.until("a peak of its memory", `/max [1-9][\d.]*\s?Mi?B/.test(document.querySelector('main').innerText)`)
	p.fits("node-down", "")
}
