package console

import (
	"net/http"
	"os"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/chromedp/chromedp"
)

// everyPage lists the URLs of the pages that exist on every node.
var everyPage = [][]string{
	{""}, {"connections"}, {"channels"}, {"exchanges"}, {"exchanges", "/", "amq.topic"}, {"queues"}, {"queues", "/", "seen"}, {"health"}, {"topology"}, {"messages"}, {"messages", "/", "seen"}, {"retained"},
	{"admin"}, {"users"}, {"users", "guest"}, {"vhosts"}, {"vhosts", "/"}, {"policies"}, {"operator-policies"}, {"limits"}, {"usage"}, {"trace"}, {"links"}, {"definitions"}, {"audit"}, {"cluster"}, {"timeline"}, {"bin"},
}

// runAxe runs axe-core on the current page.
const runAxe = `window.found = null;
axe.run(document, { resultTypes: ['violations'], rules: { 'label-content-name-mismatch': { enabled: true } } }).then(r => {
	window.found = r.violations.filter(v => v.impact === 'serious' || v.impact === 'critical' || v.id === 'heading-order').map(v => v.id + ' at ' + v.nodes.map(n => n.target.join(' ')).slice(0, 4).join(', '));
});
true`

// readAxe returns axe-core, or skips the test.
func readAxe(t *testing.T) string {
	t.Helper()
	file := os.Getenv("AXE")
	if file == "" {
		t.Skip("AXE does not name axe-core's axe.min.js; test/compat/clients/console.sh fetches it")
	}
	axe, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(axe)
}

// loadAxe loads axe-core into the page and returns a function that checks the current view.
func (p *page) loadAxe(axe string) (check func(where string)) {
	p.run(chromedp.Evaluate[chromedp.Void](axe))
	return func(where string) {
		p.t.Helper()
		p.run(chromedp.Evaluate[chromedp.Void](runAxe))
		p.until("axe", "window.found")
		var found []string
		if p.eval("window.found", &found); len(found) > 0 {
			p.t.Errorf("%s: %s", where, strings.Join(found, "; "))
		}
	}
}

// Some parts of the console appear only in a cluster, or while a node is down.
func TestAccessibility_Cluster(t *testing.T) {
	axe := readAxe(t)
	nodes := cluster(t, 3)
	nodes[0].must(http.MethodPut, "/queues/%2F/orders", map[string]any{"durable": true, "arguments": map[string]any{"x-queue-type": "quorum"}})
	p := nodes[0].asGuest()
	check := p.loadAxe(axe)
	p.visit("queues", "/", "orders")
	p.press("Replicas")
	nodes[2].Stop()
	p.says("Replicas down: amqpd@n3")
	p.says("Make leader")
	check("a replicated queue")
	p.visit("cluster")
	check("the cluster")
	p.act("amqpd@n2", "Drain")
	p.says("The cluster loses its majority")
	check("the preview of a drain")
}

// TestAccessibility checks that axe-core finds no serious or critical violation on any page or dialog,
// in both themes.
func TestAccessibility(t *testing.T) {
	axe := readAxe(t)
	n := start(t)
	n.must(http.MethodPut, "/queues/%2F/seen", map[string]any{"durable": true, "arguments": map[string]any{"x-max-length": 1000}})
	n.must(http.MethodPut, "/policies/%2F/rule", map[string]any{"pattern": "^seen", "definition": map[string]any{"max-length": 5, "ha-mode": "all"}})
	n.must(http.MethodPut, "/policies/%2F/hidden", map[string]any{"pattern": "^seen", "definition": map[string]any{"max-length": 6}, "priority": -1})
	n.put("seen", 3, `{"n":%d}`)
	ch := n.Channel()
	if _, err := ch.Consume("seen", "tag", false, true, false, false, amqp.Table{}); err != nil {
		t.Fatal(err)
	}
	n.put("seen", 2, `{"n":%d}`)
	p := n.open()
	check := p.loadAxe(axe)
	check("the form to log in")
	p.login("guest", "guest")
	p.is("Overview")
	for _, theme := range []string{"Dark theme", "Light theme"} {
		p.press(theme)
		for _, segments := range everyPage {
			p.visit(segments...)
			check(theme + ": " + strings.Join(segments, " "))
		}
		p.examine(theme, check)
	}
	keepPublishing(t, ch, "nowhere", 1)
	n.queue("unread")
	n.put("unread", 1, "%d")
	p.resize(390, 844)
	p.visit("")
	p.says("Unroutable messages")
	p.until("a count on the menu", "document.querySelector('.menu-btn .trouble')")
	check("warnings on a phone")
	_, _ = n.Channel().QueueDeclarePassive("missing", false, false, false, false, nil) // is refused
	p.visit("health")
	p.press("Mute: unread, no consumers")
	check("the form of a mute")
	p.press("Mute")
	p.says("Muted until")
	p.says("Recent refusals")
	check("a muted finding, and refusals")
}

// examine opens the dialogs and sections that appear only on interaction, and checks each.
func (p *page) examine(theme string, check func(where string)) {
	p.t.Helper()
	p.visit("nodes", p.node.name())
	check(theme + ": a node")
	for _, list := range []string{"connections", "channels"} {
		p.visit(list)
		p.until("a row", "(() => { const e = document.querySelector('main td a'); e?.click(); return !!e; })()")
		p.until("its page", "document.querySelector('main .crumbs')")
		p.settles()
		check(theme + ": one of " + list)
	}
	p.visit("queues", "/", "seen")
	for _, tab := range []string{"Clients", "Bindings", "Publish and get"} {
		p.press(tab)
		p.settles()
		check(theme + ": the tab " + tab + " of a queue")
	}
	p.press("Get messages")
	p.until("an answer", "document.querySelector('main [aria-live] > *')")
	check(theme + ": a message that was got")
	p.press("More actions")
	check(theme + ": a menu")
	p.press("Delete queue")
	p.says("What will be removed")
	check(theme + ": a question")
	p.press("Cancel")
	p.visit("queues")
	p.press("Add a queue")
	p.says("For most work")
	check(theme + ": the form of a queue")
	p.press("Close dialog")
	p.press("Select seen")
	check(theme + ": a selection")
	p.press("Delete")
	p.says("This discards")
	check(theme + ": an action on many queues")
	p.press("Cancel")
	p.press("Columns")
	check(theme + ": the choice of columns")
	p.fill("Filter", "nothing is called this")
	p.says("Nothing matches the filter")
	check(theme + ": an empty list")
	p.press("Search")
	p.until("the palette", "document.querySelector('dialog[open]')")
	check(theme + ": the palette")
	p.eval("(document.querySelector('dialog[open]').dispatchEvent(new Event('cancel', { cancelable: true })), true)", new(bool))
	p.visit("messages", "/", "seen")
	p.press("Redrive")
	p.says("Return dead-lettered messages to their source")
	check(theme + ": the form of a transfer")
	p.press("Move")
	p.says("Destination queue")
	check(theme + ": the form of a move")
	p.press("Cancel")
	p.follow(address("policies") + "?vhost=%2F&edit=rule")
	p.says("Edit policy “rule”")
	p.press("these nodes")
	check(theme + ": a policy")
	p.fill("Add a setting", "e")
	check(theme + ": the search for a setting")
}
