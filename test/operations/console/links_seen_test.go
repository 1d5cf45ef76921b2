package console

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"amqpd/test/internal/must"

	"github.com/chromedp/chromedp/kb"
)

// inspect checks the layout of the current view, and its accessibility in both themes if axe-core is there.
func (p *page) inspect(view, table string) {
	p.t.Helper()
	p.fits(view, table)
	if os.Getenv("AXE") == "" {
		return
	}
	check := p.loadAxe(readAxe(p.t))
	for _, theme := range []string{"dark", "light"} {
		p.eval("document.documentElement.dataset.theme = "+text(theme), new(string))
		check(view + " in the " + theme + " theme")
	}
}

func TestLinks_ARefusedWebhookFailsAndKeepsItsCountsThroughAPause(t *testing.T) {
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hooks/orders/eu" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer endpoint.Close()
	n := start(t, "--shovel-http-allow", endpoint.Listener.Addr().String())
	n.must(http.MethodPut, at("vhosts", "billing-production"), nil)
	for name, path := range map[string]string{"bad": "/hooks/orders/eu", "good": "/hooks/orders/us"} {
		n.queue(name)
		n.put(name, 3, "%d")
		n.shovel(name, "src-queue", name, "dest-uri", endpoint.URL+path)
	}
	p := n.asGuest()
	p.visit("links")
	p.firstRow("All links", `failing\s+Last answer: 500`)
	p.until("a healthy shovel", `/running\s+Last answer: 200/.test(document.body.innerText) && document.querySelectorAll('.sub.refused').length === 1`)
	p.says("retr")
	p.inspect("links-failing", `"All links"`)
	p.until("the whole URIs", `[...document.querySelectorAll('td .sub')].filter((e) => e.textContent.includes('/hooks/orders/')
		&& e.scrollWidth <= e.clientWidth && e.scrollHeight <= e.clientHeight + 1).length === 2`)
	p.until("Delete to stand beside Restart", `new Set(['Restart', 'Delete'].map((verb) =>
		document.querySelector('[aria-label="' + verb + ' bad"]').getBoundingClientRect().top)).size === 1`)

	p.enter("Pause bad")
	p.firstRow("All links", `paused[^]*Last answer: 500[^]*\d+ retr`)
	p.inspect("links-paused", `"All links"`)
}

func TestLinks_AddNeverReplacesAndEditWorksByKeyboard(t *testing.T) {
	n := start(t)
	n.shovel("far", "src-uri", "amqp://guest:guest@"+n.Addr, "src-queue", "in", "dest-queue", "out")
	n.must(http.MethodPut, "/users/maker", map[string]any{"password": "pw", "tags": "policymaker"})
	n.must(http.MethodPut, "/permissions/%2F/maker", map[string]any{"configure": ".*", "write": ".*", "read": ".*"})
	p := n.loggedIn("maker", "pw") // who has no list of shovels
	p.visit("links")
	p.fold("Add a shovel")
	p.fill("Source queue", "mine")
	p.fill("Destination queue", "yours")
	p.fill("Shovel name", "far")
	p.says("This name exists")
	p.until("a form without the other shovel's values, which cannot be sent", `(form => form.querySelector('.send button').disabled
		&& ![...form.querySelectorAll('input')].some((e) => e.value.includes('guest')))(document.querySelector('form[aria-label="New shovel"]'))`)
	p.inspect("links-taken", "")

	p.enter("Edit that shovel")
	p.holdsValue("out")
	p.inspect("links-edit", "")
	p.tabTo("the prefetch", func(f focused) bool { return f.Name == "Prefetch" })
	p.keys("7" + kb.Enter)
	p.says("Shovel updated")
	p.closesDialog()
	p.hasFocus("Edit that shovel")
	n.shows("/parameters/shovel/%2F/far", `"src-prefetch-count":7`)
	n.shows("/parameters/shovel/%2F/far", `"src-queue":"in"`)
}

func TestLinks_AnUpstreamIsEditedByKeyboard(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/parameters/federation-upstream/%2F/east", map[string]any{"value": map[string]any{"uri": "amqp://" + n.Addr, "exchange": "orders"}})
	p := n.asGuest()
	p.visit("links")
	p.enter("Edit upstream east")
	p.holdsValue("amqp://" + n.Addr)
	p.inspect("upstream-edit", "")
	p.tabTo("the hops", func(f focused) bool { return f.Name == "Maximum hops" })
	p.keys("3" + kb.Enter)
	p.closesDialog()
	p.hasFocus("Edit upstream east")
	n.shows("/parameters/federation-upstream/%2F/east", `"max-hops":3`)
	n.shows("/parameters/federation-upstream/%2F/east", `"exchange":"orders"`)
}

func TestDefinitions_PlanSaysWhichShovelsWillNotRun(t *testing.T) {
	n := start(t)
	n.shovel("resting", "src-queue", "in", "dest-queue", "out")
	n.must(http.MethodPut, "/shovels/vhost/%2F/resting/pause", nil)
	var export struct {
		Parameters []any `json:"parameters"`
	}
	n.api(http.MethodGet, "/definitions", nil, &export)
	n.must(http.MethodDelete, "/shovels/vhost/%2F/resting", nil)
	export.Parameters = append(export.Parameters, map[string]any{"component": "shovel", "vhost": "/", "name": "hook", "value": map[string]any{
		"src-uri": "amqp://", "src-queue": "in", "dest-uri": "http://127.0.0.1:1/",
	}})
	file, err := json.Marshal(export)
	must.OK(t, err)
	p := n.asGuest()
	p.visit("definitions")
	p.reviewImport(string(file))
	p.asks("The shovel “resting” will be paused")
	p.asks("The shovel “hook” will not run: HTTP shovels may not connect to 127.0.0.1:1")
	p.lacks("at once")
	p.inspect("import-shovels", "")
	p.enter("Upload broker definitions")
	n.shows("/shovels", `"state":"paused"`)
}

func TestDeletion_NamesTheLinks(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/vhosts/shop", nil)
	n.must(http.MethodPut, "/exchanges/shop/orders", map[string]any{"type": "topic", "durable": true})
	n.shovel("feed", "src-queue", "in", "dest-uri", "amqp:///shop", "dest-exchange", "orders")
	n.shovel("namesake", "src-queue", "other", "dest-exchange", "orders")
	n.must(http.MethodPut, "/parameters/shovel/shop/tap", map[string]any{"value": map[string]any{
		"src-uri": "amqp:///shop", "src-exchange": "orders", "dest-uri": "amqp:///shop", "dest-queue": "tapped",
	}})
	n.must(http.MethodPut, "/parameters/federation-upstream/%2F/shop", map[string]any{"value": map[string]any{"uri": "amqp:///shop", "exchange": "orders"}})
	n.must(http.MethodPut, "/policies/%2F/federate", map[string]any{"pattern": `^amq\.topic$`, "definition": map[string]any{"federation-upstream": "shop"}})
	p := n.asGuest()
	p.visit("exchanges", "shop", "orders")
	p.enter("Delete exchange")
	p.asks("The shovel “feed” of the virtual host “/” publishes to “orders”.")
	p.asks("The shovel “tap” reads from “orders”.")
	p.asks("The federation upstream “shop” of the virtual host “/” reads from “orders”.")
	p.lacks("namesake")
	p.inspect("exchange-links", "")
	p.keys(kb.Escape)
	p.closesDialog()

	p.visit("vhosts", "shop")
	p.enter("Delete virtual host")
	p.asks("The shovel “tap” is deleted with the virtual host.")
	p.asks("The shovel “feed” of the virtual host “/” connects to “shop”, and will fail.")
	p.asks("The federation upstream “shop” of the virtual host “/” connects to “shop”")
	p.lacks("namesake")
	p.inspect("vhost-links", "")

	n.must(http.MethodPut, "/users/tenant", map[string]any{"password": "pw", "tags": "policymaker"})
	n.must(http.MethodPut, "/permissions/shop/tenant", map[string]any{"configure": ".*", "write": ".*", "read": ".*"})
	p = n.loggedIn("tenant", "pw")
	p.visit("exchanges", "shop", "orders")
	p.press("Delete exchange")
	p.asks("A shovel of another virtual host publishes to “orders”.")
	p.asks("The shovel “tap” reads")
	p.lacks("“feed”")
}

func TestCopy_OfADeadLetterGoesOnlyToItsSourceQueue(t *testing.T) {
	n := start(t)
	n.queue("graveyard")
	n.queue("bystander")
	n.must(http.MethodPut, "/queues/%2F/work", map[string]any{"durable": true, "arguments": map[string]any{
		"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "graveyard",
	}})
	n.bind("amq.topic", "work", "order.*", nil)
	n.bind("amq.topic", "bystander", "#", nil)
	n.must(http.MethodPost, "/exchanges/%2F/amq.topic/publish",
		map[string]any{"routing_key": "order.new", "payload": "m", "payload_encoding": "string", "properties": map[string]any{}})
	n.must(http.MethodPost, "/queues/%2F/work/get", map[string]any{"count": 1, "ackmode": "reject_requeue_false", "encoding": "auto"})
	must.Eventually(t, "the dead letter", func() bool { return n.ready("graveyard") == 1 })
	p := n.asGuest()
	p.visit("messages", "/", "graveyard")
	p.press("Edit a copy")
	p.says("Only “work” gets the copy")
	p.inspect("copy-source", "")
	p.enter("Publish message")
	p.says("Message published")
	must.Eventually(t, "one copy", func() bool { return n.ready("work") == 1 && n.ready("bystander") == 1 })

	p.tabTo("the choice", func(f focused) bool { return f.Name == "Source queue" })
	p.keys(kb.ArrowDown)
	p.holdsValue("order.new")
	p.enter("Publish message")
	must.Eventually(t, "a copy for each", func() bool { return n.ready("work") == 2 && n.ready("bystander") == 2 })
}

func TestTimeline_HasWhatAPersonDoesToATransientQueue(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/queues/%2F/brief", map[string]any{"durable": false})
	n.must(http.MethodPut, "/exchanges/%2F/passing", map[string]any{"type": "direct", "durable": false})
	n.put("brief", 3, "%d")
	for _, path := range []string{"/queues/%2F/brief/contents", "/queues/%2F/brief", "/exchanges/%2F/passing"} {
		n.must(http.MethodDelete, path, nil)
	}
	for _, action := range []string{"queue.purge", "queue.delete", "exchange.delete"} {
		n.shows("/audit", `"action":"`+action+`"`)
		n.shows("/timeline", `"kind":"`+action+`"`)
	}
	p := n.asGuest()
	p.visit("timeline")
	p.says("brief")
	p.says("passing")
}
