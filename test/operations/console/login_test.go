package console

import (
	"net"
	"net/http"
	"strings"
	"testing"

	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// unauthorized is the browser's log text for a 401 response.
const unauthorized = "status of 401"

func TestLogin(t *testing.T) {
	p := start(t).open()
	p.expect(unauthorized)
	p.login("guest", "wrong")
	p.says("Wrong username or password")
	p.login("nobody", "guest")
	p.says("Wrong username or password")
	p.login("guest", "guest")
	p.is("Overview")
	for _, link := range []string{"Connections", "Channels", "Exchanges", "Queues", "Admin", "Policies", "Users", "Overview"} {
		p.press(link)
		p.is(link)
	}
	var kept string
	p.eval("JSON.stringify({...sessionStorage, ...localStorage}) + document.cookie", &kept)
	if strings.Contains(kept, "Basic") || strings.Contains(kept, "auth") || !strings.Contains(kept, "guest") {
		t.Errorf("scripts can read %s", kept)
	}
	p.reload()
	p.is("Overview")
	p.press("Queues")
	p.is("Queues")
	p.press("Log out")
	p.until("the form", "document.querySelector('input[type=password]')")
	if p.eval("JSON.stringify({...sessionStorage, ...localStorage})", &kept); strings.Contains(kept, "Basic") {
		t.Errorf("credentials are kept after the logout: %s", kept)
	}
	p.reload()
	p.until("the form again", "document.querySelector('input[type=password]')")
}

// A user without a management tag is told so and sees nothing.
func TestLoginWithoutTag(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/users/plain", map[string]any{"password": "pw", "tags": ""})
	p := n.open()
	p.expect(unauthorized)
	p.login("plain", "pw")
	p.says("This user may not use the console")
}

// A deep link opens its page after the login.
func TestDeepLink(t *testing.T) {
	n := start(t)
	n.queue("deep")
	p := n.open()
	var ignored string
	p.eval("location.hash = "+text(address("queues", "/", "deep")), &ignored)
	p.login("guest", "guest")
	p.is("deep")
}

// A component subscribes to changes of the address only after the browser has painted it. It must not miss a change before that.
func TestDeepLink_BeforeTheFirstPaint(t *testing.T) {
	n := start(t)
	n.queue("deep")
	p := n.open()
	// DOMContentLoaded follows the first render at once. Setting location.hash would leave the time of the event to the browser.
	p.run(command(cdppage.AddScriptToEvaluateOnNewDocument, cdppage.AddScriptToEvaluateOnNewDocumentParams{Source: `
		document.addEventListener('DOMContentLoaded', () => {
			history.replaceState(null, '', ` + text(address("queues", "/", "deep")) + `);
			window.dispatchEvent(new HashChangeEvent('hashchange'));
		});`}))
	p.reload()
	p.login("guest", "guest")
	p.is("deep")
}

// When a user is deleted, their session ends and open dialogs close.
func TestSessionEnds(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/users/short", map[string]any{"password": "pw", "tags": "administrator"})
	n.must(http.MethodPut, "/permissions/%2F/short", map[string]any{"configure": ".*", "write": ".*", "read": ".*"})
	p := n.loggedIn("short", "pw")
	p.expect(unauthorized)
	p.press("Queues")
	p.press("Add a queue")
	p.until("the dialog", "document.querySelector('dialog[open]')")
	n.must(http.MethodDelete, "/users/short", nil)
	p.until("the form", "document.querySelector('input[type=password]') && !document.querySelector('dialog[open]')")
	p.login("guest", "guest")
	p.is("Queues")
}

// A late response to a request of the previous session does not end the current one.
func TestSessionOutlivesLateAnswers(t *testing.T) {
	p := start(t).asGuest()
	p.expect(unauthorized) // for requests in flight when the first session ended
	p.eval(`(() => {
		const real = window.fetch;
		window.fetch = (url, options) => String(url).includes('policy-keys')
			? new Promise(resolve => { window.release = () => resolve({ ok: false, status: 401, text: async () => '{"error":"not_authorized","reason":"Login failed"}' }); })
			: real(url, options);
		return true;
	})()`, new(bool))
	p.press("Queues")
	p.press("Add a queue")
	p.until("the question", "window.release")
	p.press("Close dialog")
	p.press("Log out")
	p.until("the form", "document.querySelector('input[type=password]')")
	p.node.must(http.MethodPut, "/users/other", map[string]any{"password": "pw", "tags": "administrator"})
	p.login("other", "pw")
	p.is("Queues")
	p.eval("(window.release(), true)", new(bool))
	p.press("Exchanges")
	p.is("Exchanges")
}

// While the node is down, the page says so and keeps its content. It recovers automatically when the
// node is back.
func TestNodeDown(t *testing.T) {
	n := start(t, "--http-listen", freeAddress(t))
	n.queue("kept")
	p := n.asGuest()
	p.expect("net::ERR_")
	p.visit("queues", "/", "kept")
	n.Kill()
	p.says("The node is not responding")
	var role string
	if p.eval("document.querySelector('[role=alert]')?.innerText || ''", &role); !strings.Contains(role, "The node is not responding") {
		t.Errorf("a screen reader is not told that the node is down, but %q", role)
	}
	p.is("kept")
	p.press("Exchanges") // its module may not be loaded yet
	n.Restart()
	p.is("Exchanges")
	p.press("Queues")
	p.until("the page to go on", "!document.body.innerText.includes('The node is not responding') && document.querySelector('main table')")
	p.press("kept")
	p.is("kept")
}

// freeAddress returns an address on which a node can listen again after a restart. No outgoing
// connection can take it meanwhile, because those use 127.0.0.1.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.77:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// The console works under a path prefix, and requests nothing outside it.
func TestBelowAPath(t *testing.T) {
	n := start(t, "--http-prefix", "/broker")
	p := n.open()
	p.run(chromedp.Navigate("http://" + n.HTTP + "/broker"))
	p.login("guest", "guest")
	p.is("Overview")
	p.visit("queues")
	p.reload()
	p.is("Queues")
	if p.asked("/broker/api/whoami") == 0 {
		t.Error("it asks for what is not below the path")
	}
}
