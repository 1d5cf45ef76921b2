package console

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/chromedp/chromedp/kb"
)

// binHas waits until the bin has a number of removals.
func (p *page) binHas(n *console, want int) {
	p.t.Helper()
	p.wait("the removals", func() (bool, string) {
		var list []struct{ ID string }
		n.api(http.MethodGet, "/bin", nil, &list)
		return len(list) == want, "the bin has another number"
	})
}

// hasPreview waits until the dialog of an undo has its preview, and so lets the user agree.
func (p *page) hasPreview() {
	p.t.Helper()
	p.until("the preview", "document.querySelector('dialog[open] .send button:first-child:enabled')")
}

func TestBin_UndoFromTheToastAndTheTimeline(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.put("orders", 3, "order %d")
	p := n.asGuest()
	p.visit("queues", "/", "orders")
	p.press("More actions")
	p.press("Purge messages")
	p.says("What will be removed")
	p.says("This can be undone for 1 day")
	p.fits("bin-question", "")
	p.press("Purge messages")
	p.says("The bin keeps this until")
	p.fits("bin-toast", "")
	p.press("Undo")
	p.says("This brings back 3 messages purged from “orders”")
	p.press("Bring back")
	p.says("3 messages brought back")
	if got := n.ready("orders"); got != 3 {
		t.Errorf("the queue has %d messages", got)
	}

	p.visit("bin")
	p.says("The bin is empty")
	n.must(http.MethodDelete, "/queues/%2F/orders", nil)
	p.visit("timeline")
	const undo = "Undo: the deleted queue “orders” with 3 messages"
	p.tabTo("the button", func(f focused) bool { return f.Name == undo })
	p.fits("bin-timeline", "")
	p.keys(kb.Enter)
	p.hasPreview()
	p.tabTo("the confirmation", func(f focused) bool { return f.Name == "Bring back" })
	p.keys(kb.Enter)
	p.closesDialog()
	p.wait("the button to go", func() (bool, string) { return !p.offers(undo), "it is there" })
	if got := n.ready("orders"); got != 3 {
		t.Errorf("the queue has %d messages", got)
	}
}

func TestBin_Page(t *testing.T) {
	n := start(t)
	for _, queue := range []string{"orders", "mail", "capped"} {
		n.queue(queue)
		n.put(queue, 3, "%d")
	}
	p := n.asGuest()
	p.visit("queues")
	p.press("Select orders")
	p.press("Select mail")
	p.press("Purge")
	p.says("This can be undone")
	p.press("Purge 2 queues")
	p.says("The bin keeps 2 removals until")
	n.must(http.MethodPut, "/policies/%2F/cap", map[string]any{"pattern": "^capped$", "definition": map[string]any{"max-length": 1}})
	p.binHas(n, 3)
	p.press("Open the bin to undo or erase them")
	p.is("Bin")
	p.fits("bin", "removals")

	p.expect("status of 409")
	p.press("Undo: 2 messages from the history of the queue “capped”")
	p.says("Fix the cause first")
	p.press("Bring back")
	p.says("the bin still has 2 of the messages")
	p.fits("bin-incomplete", "")
	p.hasFocus("Close")
	p.keys(kb.Enter)

	p.press("Undo to another queue: 3 messages purged from “orders”")
	p.fill("Queue for the messages", "check")
	p.fits("bin-elsewhere", "")
	p.press("Bring back")
	p.says("3 messages brought back")
	p.press("Forget: 3 messages purged from “mail”")
	p.press("Erase for good")
	p.says("Removal erased")
	p.binHas(n, 1)
	if check, orders, mail := n.ready("check"), n.ready("orders"), n.ready("mail"); check != 3 || orders != 0 || mail != 0 {
		t.Errorf("the queues have %d, %d and %d messages", check, orders, mail)
	}
}

func TestBin_DialogsSayThatItIsOff(t *testing.T) {
	n := start(t, "--bin-time", "0")
	n.queue("orders")
	n.put("orders", 1, "%d")
	p := n.asGuest()
	p.visit("queues", "/", "orders")
	p.press("More actions")
	p.press("Purge messages")
	p.says("This cannot be undone")
	p.press("Purge messages")
	p.says("Nothing was kept for an undo")
	p.visit("bin")
	p.says("The bin is off")
}

func TestBin_LastBindingReturnsFromTheTimeline(t *testing.T) {
	n := start(t)
	n.queue("orders")
	for _, key := range []string{"old", "new"} {
		n.must(http.MethodPost, "/bindings/%2F/e/amq.direct/q/orders", map[string]any{"routing_key": key})
	}
	p := n.asGuest()
	p.visit("exchanges", "/", "amq.direct")
	p.press("Unbind amq.direct old")
	p.asks("This can be undone for 1 day")
	p.lacks("last binding")
	p.press("Unbind")
	p.closesDialog()
	p.press("Unbind amq.direct new")
	p.asks("This is the last binding of the durable queue “orders”")
	p.fits("bin-last-binding", "")
	p.press("Unbind")
	p.closesDialog()

	p.visit("timeline")
	const undo = "Undo: the binding from 'amq.direct' to queue 'orders' with the key 'new'"
	p.press(undo)
	p.press("Bring back")
	p.says("1 definition brought back")
	n.Shows("/api/queues/%2F/orders/bindings", `"routing_key":"new"`)
	p.wait("the button to go", func() (bool, string) { return !p.offers(undo), "it is there" })
	p.reload()
	p.says("ran the undo of a change to 1 definition")
	p.fits("bin-change-timeline", "")
}

func TestBin_ImportIsShownAndUndone(t *testing.T) {
	n := start(t)
	n.queue("orders")
	policy := func(name string, limit int) map[string]any {
		return map[string]any{"vhost": "/", "name": name, "pattern": "^" + name + "$", "definition": map[string]any{"max-length": limit}}
	}
	n.must(http.MethodPut, "/policies/%2F/orders", policy("orders", 1))
	n.must(http.MethodPut, "/policies/%2F/mail", policy("mail", 1))
	n.must(http.MethodPost, "/definitions", map[string]any{"policies": []any{policy("orders", 100), policy("mail", 100), policy("extra", 100)}})
	n.must(http.MethodPut, "/policies/%2F/mail", policy("mail", 7))
	n.put("orders", 3, "%d")
	const change = "2 policies that an import has deleted or overwritten"
	p := n.asGuest()
	p.visit("bin")
	p.says("overwritten in an import")
	p.fits("bin-changes", "removals")
	p.press("Show: " + change)
	p.asks("definition.max-length was 1, is 100")
	p.asks("definition.max-length was 1, is 7")
	p.fits("bin-was-and-is", "")
	p.press("Close")

	p.visit("timeline")
	p.press("Undo: " + change)
	p.until("a warning", "document.querySelector('dialog [aria-label=Warnings]')?.innerText.includes('orders')")
	p.until("what is skipped", `document.querySelector('dialog [aria-label="The undo will skip"]')?.innerText.includes('mail')`)
	p.lacks("users and permissions")
	p.fits("bin-preview", "")
	p.expect("status of 409")
	p.press("Bring back")
	p.asks("1 definition brought back")
	p.until("what is skipped", `document.querySelector('dialog [aria-label^=Skipped]')?.innerText.includes('mail')`)
	p.until("what was added", `document.querySelector('dialog [aria-label^=Added]')?.innerText.includes('extra')`)
	p.fits("bin-skipped", "")
	n.Shows("/api/policies/%2F/orders", `"max-length":1\b`)
	n.Shows("/api/policies/%2F/mail", `"max-length":7\b`)
}

func TestBin_ApplyIsUndoneFromTheTimeline(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.must(http.MethodPost, "/bindings/%2F/e/amq.direct/q/orders", map[string]any{"routing_key": "new"})
	n.put("orders", 2, "%d")
	pruning, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, "http://"+n.HTTP+"/api/queues/%2F/orders", nil)
	if err != nil {
		t.Fatal(err)
	}
	pruning.SetBasicAuth("guest", "guest")
	pruning.Header.Set("Amqpd-Operation", query("kind", "apply", "name", "shop", "id", "run1"))
	response, err := http.DefaultClient.Do(pruning)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	p := n.asGuest()
	p.visit("timeline")
	p.says("applied “shop”")
	p.press("Undo: 1 binding, 1 queue that an apply has deleted or overwritten")
	p.press("Bring back")
	p.says("2 messages and 2 definitions brought back")
	n.Shows("/api/queues/%2F/orders/bindings", `"routing_key":"new"`)
}

func TestBin_AccessReturnsOnlyByChoice(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/vhosts/shop", map[string]any{})
	n.must(http.MethodPut, "/users/ann", map[string]any{"password": "secret", "tags": ""})
	n.must(http.MethodPut, "/permissions/shop/ann", map[string]any{"configure": "", "write": "^ann", "read": ""})
	n.must(http.MethodPut, "/parameters/shovel/shop/hook", map[string]any{"value": map[string]any{
		"src-uri": "amqp:///shop", "src-queue": "in", "dest-uri": "amqp:///shop", "dest-queue": "out",
	}})
	n.must(http.MethodDelete, "/vhosts/shop", nil)
	const undo, choice = "Undo: the deleted virtual host “shop” with 0 messages", "Also bring back users and permissions"
	p := n.asGuest()
	p.visit("bin")
	p.press(undo)
	p.asks("These links return paused")
	p.asks("returns only with “" + choice + "”")
	p.fits("bin-access", "")
	p.expect("status of 409")
	p.press("Bring back")
	p.asks("These links are paused")
	p.lacks("--access")
	p.lacks("Grant")
	p.fits("bin-paused", "")
	p.press("Close")
	n.gone("/permissions/shop/ann")

	p.press(undo)
	p.hasPreview()
	p.press(choice)
	p.asks("Users get the access back")
	p.press("Bring back")
	p.closesDialog()
	n.Shows("/api/permissions/shop/ann", `"write":"\^ann"`)
}

func TestBin_TenThousandObjects(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/exchanges/%2F/events", map[string]any{"type": "direct", "durable": true})
	n.queue("orders")
	var bindings []any
	for i := range 10_000 {
		bindings = append(bindings, map[string]any{
			"vhost": "/", "source": "events", "destination": "orders", "destination_type": "queue", "routing_key": fmt.Sprintf("key-%04d", i),
		})
	}
	n.must(http.MethodPost, "/definitions", map[string]any{"bindings": bindings})
	n.must(http.MethodDelete, "/exchanges/%2F/events", nil)
	p := n.asGuest()
	p.visit("bin")
	p.press("Undo: 10,000 bindings, 1 exchange that a change has deleted or overwritten")
	p.asks("10,001 in all")
	p.until("a short dialog", "document.querySelectorAll('dialog *').length < 200")
	p.hasPreview()
	p.fits("bin-many", "")
	p.fill("Filter: Definitions, as they were and as they are", "key-9876")
	p.keys(kb.Enter) // must not start the undo
	p.asks("1 of 10,001")
	p.asks("with the key 'key-9876'")
	n.gone("/exchanges/%2F/events")
	p.press("Bring back")
	p.says("10,001 definitions brought back")
}

// A client makes one change a minute. The test cannot wait for several, so the page gets copies of a real one.
func TestBin_FoldsTheChangesOfAClient(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.must(http.MethodPost, "/bindings/%2F/e/amq.direct/q/orders", map[string]any{"routing_key": "new"})
	if err := n.Channel().QueueUnbind("orders", "new", "amq.direct", nil); err != nil {
		t.Fatal(err)
	}
	p := n.asGuest()
	p.eval(`(real => window.fetch = async (url, options) => {
		const response = await real(url, options);
		if (!/api\/bin($|\?)/.test(url)) return response;
		const copies = (await response.json()).flatMap(r => [1, 2, 3, 4, 5].map(i => ({...r, id: r.id + i})));
		return new Response(JSON.stringify(copies), response);
	})(window.fetch) && true`, new(bool))
	p.visit("bin")
	p.says("by a client of guest")
	const rows = "document.querySelectorAll('table[aria-label=removals] tbody tr').length"
	p.until("the newest changes", rows+" === 3")
	p.fits("bin-client", "removals")
	p.press("Show 2 earlier changes by clients")
	p.until("all changes", rows+" === 5")
}

func TestAccessibility_Bin(t *testing.T) {
	axe := readAxe(t)
	n := start(t)
	n.queue("orders")
	n.put("orders", 2, "%d")
	n.must(http.MethodPut, "/users/ann", map[string]any{"password": "secret", "tags": ""})
	n.must(http.MethodDelete, "/users/ann", nil)
	p := n.asGuest()
	check := p.loadAxe(axe)
	p.visit("queues", "/", "orders")
	p.press("More actions")
	p.press("Purge messages")
	p.press("Purge messages")
	p.says("The bin keeps this until")
	for _, theme := range []string{"Dark theme", "Light theme"} {
		p.press(theme)
		p.visit("bin")
		p.says("purged")
		check(theme + ": the bin")
		p.press("Undo to another queue: 2 messages purged from “orders”")
		p.says("Queue for the messages")
		check(theme + ": the form of an undo")
		p.press("Cancel")
		p.press("Undo: the user 'ann'")
		p.asks("The undo will skip")
		check(theme + ": the preview of an undo")
		p.press("Cancel")
		p.visit("timeline")
		p.says("Undo")
		check(theme + ": an event that can be undone")
	}
}
