package console

import (
	"net/http"
	"slices"
	"testing"

	"github.com/chromedp/chromedp/kb"
)

// The diagram routes a key the same way as the broker.
func TestTopologyMatchesRouting(t *testing.T) {
	patterns := []string{"", "#", "*", "a.#", "#.c", "*.b", "a.*.c", "#.b.#", "*.#", "a.b", "b#", "..", "a..#"}
	keys := []string{"", "a", "b", "a.b", "b.c", "a.b.c", "a.x.y.c", "c", ".", "..", "a.", ".b", "a..c", "b#", "#"}
	n := start(t)
	n.must(http.MethodPut, "/exchanges/%2F/maze", map[string]any{"type": "topic", "durable": true})
	n.must(http.MethodPut, "/exchanges/%2F/behind", map[string]any{"type": "direct", "durable": true, "arguments": map[string]any{"alternate-exchange": "rest"}})
	n.must(http.MethodPut, "/exchanges/%2F/rest", map[string]any{"type": "fanout", "durable": true})
	bind := func(from, kind, to, key string) {
		n.must(http.MethodPost, at("bindings", "/", "e", from, kind, to), map[string]any{"routing_key": key, "arguments": map[string]any{}})
	}
	queues := []string{"direct", "rest"}
	for _, pattern := range patterns {
		queues = append(queues, "by "+pattern)
	}
	for _, queue := range queues {
		n.queue(queue)
	}
	for _, pattern := range patterns {
		bind("maze", "q", "by "+pattern, pattern)
	}
	bind("maze", "e", "behind", "a.#")
	bind("behind", "q", "direct", "a.b")
	bind("rest", "q", "rest", "")

	p := n.asGuest()
	for _, key := range keys {
		n.must(http.MethodPost, "/exchanges/%2F/maze/publish", map[string]any{"properties": map[string]any{}, "routing_key": key, "payload": "x", "payload_encoding": "string"})
		p.follow("#/topology?" + query("vhost", "/", "exchange", "maze", "key", key))
		p.until("the answer for the key", "document.querySelector('main .note .strong')?.textContent.startsWith("+text("“"+key+"” published to maze")+")")
		var said, did []string
		p.eval("[...document.querySelectorAll('.topology .box.on title')].map(e => e.textContent).filter(s => s.startsWith('Queue ')).map(s => s.replace(/^Queue /, '').replace(/, [0-9]+ ready$/, ''))", &said)
		for _, queue := range queues {
			var got []any
			if n.api(http.MethodPost, at("queues", "/", queue, "get"), map[string]any{"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}, &got); len(got) > 0 {
				did = append(did, queue)
			}
		}
		slices.Sort(said)
		slices.Sort(did)
		if !slices.Equal(said, did) {
			t.Errorf("key %q: the picture leads to %q, the broker to %q", key, said, did)
		}
	}
}

// bind binds a queue to an exchange.
func (n *console) bind(exchange, queue, key string, arguments map[string]any) {
	n.t.Helper()
	n.must(http.MethodPost, at("bindings", "/", "e", exchange, "q", queue), map[string]any{"routing_key": key, "arguments": arguments})
}

func TestTopology_KnowsEveryWayToAQueue(t *testing.T) {
	n := start(t)
	none := map[string]any{}
	for name, kind := range map[string]string{"orders": "direct", "rest": "fanout", "hash": "x-consistent-hash", "sorter": "headers"} {
		n.must(http.MethodPut, at("exchanges", "/", name), map[string]any{"type": kind})
	}
	n.must(http.MethodPut, "/exchanges/%2F/later", map[string]any{"type": "x-delayed-message", "arguments": map[string]any{"x-delayed-type": "topic"}})
	n.must(http.MethodPut, "/policies/%2F/rest", map[string]any{"pattern": "^orders$", "definition": map[string]any{"alternate-exchange": "rest"}})
	for _, queue := range []string{"unsorted", "shard", "europe", "reminders", "fresh"} {
		n.queue(queue)
	}
	n.bind("rest", "unsorted", "", none)
	n.bind("hash", "shard", "1", none)
	n.bind("sorter", "europe", "", map[string]any{"region": "eu"})
	n.bind("later", "reminders", "a.*", none)

	p := n.asGuest()
	for _, way := range [][2]string{{"hash", "shard"}, {"later", "reminders"}, {"orders", "unsorted"}} {
		p.follow("#/topology?" + query("vhost", "/", "exchange", way[0], "key", "a.b"))
		p.says("“a.b” published to " + way[0] + " goes to " + way[1])
	}
	n.bind("orders", "fresh", "a.b", none)
	p.says("“a.b” published to orders goes to fresh")
	p.until("the new binding's line", "document.querySelector('.topology .line.on')?.textContent.startsWith('orders → fresh')")

	p.fill("Published to", "sorter (headers)")
	p.says("sorter: no binding matches the headers")
	p.tabTo("the button for a header", func(f focused) bool { return f.Name == "+ Custom" })
	p.keys(kb.Enter)
	p.hasFocus("Key 1")
	p.keys("region" + kb.Tab + "eu")
	p.says("“a.b” published to sorter goes to europe")
	p.fits("topology-headers", "")
}

// A browser would remove these keys from the binding's path.
func TestUnbind_KeysOfDots(t *testing.T) {
	n := start(t)
	n.queue("q")
	p := n.asGuest()
	for _, key := range []string{".", ".."} {
		n.bind("amq.direct", "q", key, map[string]any{})
		p.visit("exchanges", "/", "amq.direct")
		p.press("Unbind amq.direct " + key)
		p.asks("Unbind?")
		p.press("Unbind")
		p.closesDialog()
		n.Shows("/api/bindings/%2F/e/amq.direct/q/q", `^\[\]`)
	}
}
