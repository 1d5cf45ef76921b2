package console

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"amqpd/test/internal/must"
)

// These tests change something behind a page's back, and check that the page does not act on its old view.

// outdated is the browser's log text for a refused condition.
const outdated = "status of 412"

// frozen returns a tab that refreshes nothing by itself.
func (n *console) frozen() *page {
	n.t.Helper()
	p := n.asGuest()
	p.fill("Refresh", "manually")
	p.expect(outdated)
	return p
}

// shows waits until the API's JSON for a path contains a text.
func (n *console) shows(path, part string) {
	n.t.Helper()
	must.Eventually(n.t, path+" to have "+part, func() bool {
		var raw json.RawMessage
		n.api(http.MethodGet, path, nil, &raw)
		return strings.Contains(string(raw), part)
	})
}

func TestSeen_ALossIsCountedAfreshAndAgain(t *testing.T) {
	n := start(t)
	n.queue("growing")
	p := n.frozen()
	p.visit("queues", "/", "growing")
	n.put("growing", 4, "m%d")
	p.press("More actions")
	p.press("Purge messages")
	p.says("4 ready messages")
	n.put("growing", 30, "m%d")
	p.press("Purge messages")
	p.says("34 ready messages")
	p.says("the count has changed")
	p.fits("asked-again", "")
	n.put("growing", 1, "m%d") // a little growth passes
	if got := n.ready("growing"); got != 35 {
		t.Fatalf("%d messages are left before the second answer", got)
	}
	p.tabTo("the button", func(f focused) bool { return f.Name == "Purge messages" })
	p.keys(kb.Enter)
	p.says("purged")

	p.press("More actions")
	p.press("Delete queue")
	p.says("its bindings")
	n.put("growing", 1, "m%d")
	p.press("Delete queue")
	p.says("the count has changed")
	p.press("Cancel")

	p.visit("vhosts", "/")
	p.press("Delete virtual host")
	p.fill("Type “/” to confirm", "/")
	n.put("growing", 20, "m%d")
	p.clickOn("dialog .danger")
	p.says("21 messages")
	p.press("Cancel")
	if got := n.ready("growing"); got != 21 {
		t.Errorf("%d messages are left, want 21", got)
	}
}

func TestSeen_ALimitThatDropsMessagesAsksAgain(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/queues/%2F/limited", map[string]any{"durable": true, "arguments": map[string]any{"x-max-length": 100}})
	n.put("limited", 5, "m%d")
	p := n.frozen()
	p.visit("queues", "/", "limited")
	p.press("More actions")
	p.press("Change arguments")
	p.fill("Value 1", "1")
	p.press("Save arguments")
	p.says("What will be removed")
	n.put("limited", 30, "m%d")
	p.press("Save anyway")
	p.says("the count has changed")
	if got := n.ready("limited"); got != 35 {
		t.Fatalf("%d messages are left before the second answer", got)
	}
	p.press("Save anyway")
	must.Eventually(t, "the limit to apply", func() bool { return n.ready("limited") == 1 })
}

func TestSeen_APolicyIsNotOverwritten(t *testing.T) {
	n := start(t)
	const path = "/policies/%2F/p"
	n.must(http.MethodPut, path, map[string]any{"pattern": "^a", "definition": map[string]any{"expires": 60000}})
	p := n.frozen()
	p.follow("#/policies?" + query("vhost", "/", "edit", "p"))
	p.until("the form to be ready", "document.querySelector('form .send button:enabled')")
	p.fill("Pattern", "^b")
	n.must(http.MethodPut, path, map[string]any{"pattern": "^a", "definition": map[string]any{"expires": 60000, "max-length": 1<<53 + 1}})
	p.press("Save policy")
	p.says("Somebody else was first")
	p.says("max-length: not set → 9007199254740993")
	p.says("holds at most 9,007,199,254,740,99")
	p.fits("conflict", "")
	n.shows(path, `"pattern":"^a"`)

	p.tabTo("the way on", func(f focused) bool { return f.Name == "Start again from the present values" })
	p.keys(kb.Enter)
	p.holdsValue("9007199254740993")
	for _, pattern := range []string{"^b", "^c"} { // the form's own change is no conflict
		p.fill("Pattern", pattern)
		p.press("Save policy")
		n.shows(path, `"pattern":"`+pattern+`"`)
	}
	n.shows(path, `"max-length":9007199254740993`)
}

func TestSeen_AQuotaIsNotOverwritten(t *testing.T) {
	n := start(t)
	const limits = "/vhost-limits/%2F"
	p := n.frozen()
	p.visit("usage")
	p.press("Set quotas of /")
	p.fill("Stored size in MiB", "5")
	p.fill("Messages a second", "100")
	n.must(http.MethodPut, limits+"/max-publish-rate", map[string]any{"value": 20})
	p.keys(kb.Enter)
	p.says("The stored size has been saved, but the rate has not")
	p.says("This has changed since you began to edit")
	p.fits("quota-conflict", "")
	n.shows(limits, `"max-publish-rate":20`)
	n.shows(limits, `"max-stored-bytes":5242880`)

	p.enter("Start again from the present values")
	p.holdsValue("20")
	p.hasFocus("Stored size in MiB")
	p.lacks("Somebody else was first")
	p.fill("Stored size in MiB", "")
	p.fill("Messages a second", "100")
	p.keys(kb.Enter)
	p.closesDialog()
	n.shows(limits, `"value":{"max-publish-rate":100}`)

	p.press("Set quotas of /")
	p.fill("Stored size in MiB", "5")
	n.must(http.MethodPut, limits+"/max-stored-bytes", map[string]any{"value": 1 << 30})
	p.keys(kb.Enter)
	p.press("Start again from the present values")
	p.fill("Stored size in MiB", "5")
	n.must(http.MethodPut, limits+"/max-stored-bytes", map[string]any{"value": 2 << 30})
	p.keys(kb.Enter)
	p.says("1024 MiB → 2048 MiB")
}

func TestSeen_FormsStartFromPresentValues(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/users/shop", map[string]any{"password": "pw", "tags": "management"})
	n.must(http.MethodPut, "/permissions/%2F/shop", map[string]any{"configure": "^orders", "write": "^orders", "read": "^orders"})
	n.must(http.MethodPut, "/vhosts/prod", map[string]any{"description": "live", "tags": "eu"})
	n.must(http.MethodPut, "/parameters/shovel/%2F/s", map[string]any{"value": map[string]any{
		"src-uri": "amqp://", "src-queue": "from", "dest-uri": "amqp://", "dest-queue": "to", "dest-add-timestamp-header": true,
	}})
	p := n.frozen()

	p.visit("vhosts", "/")
	p.fill("User", "shop")
	p.holdsValue("^orders")
	p.fill("Read regexp", "^reports")
	p.fits("permission", "")
	p.press("Set permission")
	n.shows("/permissions/%2F/shop", `"configure":"^orders","write":"^orders","read":"^reports"`)

	p.visit("vhosts")
	p.fill("Name", "prod")
	p.fill("Description", "changed")
	p.press("Update virtual host")
	n.shows("/vhosts/prod", `"description":"changed","tags":["eu"]`)

	p.visit("users", "shop")
	p.fold("Update this user")
	p.fill("Tags", "monitoring")
	n.must(http.MethodPut, "/users/shop", map[string]any{"password": "new", "tags": "management"})
	p.press("Update user") // this would bring the old password back
	p.says("The password has changed")
	n.shows("/users/shop", `"tags":["management"]`)

	p.visit("links")
	p.press("Edit s")
	p.holdsValue("from")
	p.fill("Prefetch", "7")
	p.press("Save shovel")
	p.says("Shovel updated")
	n.shows("/parameters/shovel/%2F/s", `"src-prefetch-count":7`)
	n.shows("/parameters/shovel/%2F/s", `"dest-add-timestamp-header":true`)
}

func TestSeen_CheckedRowsStayChecked(t *testing.T) {
	n := start(t)
	n.queue("many")
	n.put("many", 70, "m%d")
	p := n.asGuest()
	p.visit("messages", "/", "many")
	p.press("More")
	p.says("70 of 70 messages shown")
	p.press("Check all shown")
	p.clickOn(".found-list li:nth-child(70) .m-tick input")
	p.says("69 checked")
	p.fill("Order", "Newest first")
	p.says("69 checked, 20 of them not shown")
	p.clickOn(".found[role=status] button") // Refresh
	p.says("69 checked, 20 of them not shown")
	p.fits("checked", "")

	deliveries := n.consume("holder", "many", 3)
	for range 3 {
		<-deliveries
	}
	p.press("Delete checked")
	p.says("Delete 66 messages from “many”?")
	p.says("3 unacknowledged messages will stay")
	p.fits("delete-checked", "")
	p.press("Delete messages")
	p.says("66 messages deleted")
	p.says("3 checked")
}

// secondTab opens another tab of the same browser profile, on the console of node n.
func (p *page) secondTab(n *console) *page {
	p.t.Helper()
	second := &page{t: p.t, node: n}
	ctx, cancel := chromedp.NewContext(p.ctx, chromedp.WithListener(second.note))
	second.ctx = ctx
	p.t.Cleanup(cancel)
	if err := chromedp.Do(ctx, command(network.Enable, network.EnableParams{}), command(runtime.Enable, cdp.Empty{})); err != nil {
		p.t.Fatal(err)
	}
	second.run(chromedp.Navigate("http://" + n.HTTP + "/"))
	return second
}

func TestSeen_AllTabsAgreeOnTheUser(t *testing.T) {
	const loginForm, userName = "document.querySelector('input[type=password]')", "document.querySelector('#app').textContent.includes('reader')"
	n, neighbour := start(t), start(t)
	n.must(http.MethodPut, "/users/reader", map[string]any{"password": "pw", "tags": "monitoring"})
	first := n.loggedIn("reader", "pw")
	first.expect(unauthorized)
	first.reload()

	// A login to another broker on the same host does not take the cookie away.
	other := first.secondTab(neighbour)
	other.login("guest", "guest")
	other.is("Overview")
	var status int
	first.eval("(r => (r.open('GET', 'api/whoami', false), r.setRequestHeader('X-Requested-With', 'test'), r.send(), r.status))(new XMLHttpRequest())", &status)
	if status != http.StatusOK {
		t.Errorf("after a login to another broker, the cookie gets %d", status)
	}

	second := first.secondTab(n)
	second.until("the first tab's user", userName)
	second.press("Log out")
	first.until("the logout", loginForm)
	second.login("guest", "guest")
	first.until("the new user", "!"+loginForm+" && !"+userName)
	first.eval("(document.querySelector('[aria-label=\"Log out\"]').click(), true)", new(bool))
	second.until("the logout of the tab that has the password", loginForm)
}

func TestSeen_FormsSayWhatHasHappened(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/exchanges/%2F/events", map[string]any{"type": "direct", "durable": true})
	p := n.asGuest()
	p.visit("exchanges")
	p.press("Add an exchange")
	p.fill("Name", "events")
	p.press("Add exchange")
	p.says("Exchange “events” exists already")
	p.is("events")

	p.expect("net::ERR_")
	p.fold("Publish message")
	p.fill("Payload", "offline")
	n.Kill()
	p.press("Publish message")
	p.until("the form to say that it is not sent again",
		"(t => t?.includes('is not repeated') && !t.includes('retries'))(document.querySelector('form [role=alert]')?.innerText)")
}
