package console

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"amqpd/test/node"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// page is a browser tab connected to a node. Any error that the tab logs fails the test, and so does a
// request to another host.
type page struct {
	t    *testing.T
	ctx  context.Context
	node *console

	mu        sync.Mutex
	requests  []request
	wireBytes float64  // bytes received on the wire
	errors    []string // exceptions, console errors, policy violations
	expected  []string // substrings of errors that the test causes on purpose
	provider  string   // the URL of an identity provider's login page, which the tab may visit
}

// request is a request made by a tab.
type request struct {
	url   string
	by    string // the URL of the page or module that triggered it
	after string // the Last-Event-ID header
}

// open opens the console in a new tab with its own profile.
func (n *console) open() *page {
	t := n.t
	t.Helper()
	p := &page{t: t, node: n}
	err := p.newTab()
	if err != nil { // nothing from amqpd has been loaded yet
		t.Logf("the browser opens no tab, and is asked again: %v", err)
		err = p.newTab()
	}
	if err != nil {
		t.Fatalf("browser: %v", err)
	}
	t.Cleanup(p.verdict)
	p.run(chromedp.Navigate("http://" + n.HTTP + "/"))
	return p
}

// newTab opens an empty tab. A tab ends with the context of its first action, so a timer is used
// instead of a context timeout.
func (p *page) newTab() error {
	ctx, cancel := chromedp.NewContext(chromium, chromedp.WithNewBrowserContext(), chromedp.WithListener(p.note))
	p.ctx = ctx
	p.t.Cleanup(cancel)
	defer time.AfterFunc(time.Minute, cancel).Stop()
	return chromedp.Do(ctx, command(network.Enable, network.EnableParams{}), command(runtime.Enable, cdp.Empty{}),
		command(log.Enable, cdp.Empty{}), command(emulation.SetEmulatedMedia, reducedMotion))
}

// reducedMotion disables transitions, so that no colour is checked halfway through one.
var reducedMotion = emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-reduced-motion", Value: "reduce"}}}

// command wraps a DevTools command whose result is not needed.
func command[P, R any](c cdp.Command[P, R], params P) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, c, params)
		return err
	})
}

// note records the tab's requests and errors.
func (p *page) note(event any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch e := event.(type) {
	case *network.EventRequestWillBeSent:
		after, _ := e.Request.Headers["Last-Event-ID"].(string)
		p.requests = append(p.requests, request{e.Request.URL, e.Initiator.URL, after})
	case *network.EventLoadingFinished:
		p.wireBytes += e.EncodedDataLength
	case *runtime.EventExceptionThrown:
		text := e.ExceptionDetails.Text
		if e.ExceptionDetails.Exception != nil {
			text += " " + e.ExceptionDetails.Exception.Description
		}
		p.errors = append(p.errors, text)
	case *runtime.EventConsoleAPICalled:
		if e.Type == runtime.ConsoleAPICalledTypeError || e.Type == runtime.ConsoleAPICalledTypeWarning || e.Type == runtime.ConsoleAPICalledTypeAssert {
			p.errors = append(p.errors, fmt.Sprintf("console.%s %s", e.Type, words(e.Args)))
		}
	case *log.EventEntryAdded:
		if e.Entry.Level == log.EntryLevelError || e.Entry.Level == log.EntryLevelWarning {
			p.errors = append(p.errors, fmt.Sprintf("%s: %s %s", e.Entry.Source, e.Entry.Text, e.Entry.URL))
		}
	}
}

// words formats the arguments of a console call.
func words(args []*runtime.RemoteObject) string {
	var b strings.Builder
	for _, a := range args {
		fmt.Fprintf(&b, "%s%s ", a.Value, a.Description)
	}
	return b.String()
}

// expect allows errors that contain part.
func (p *page) expect(part string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expected = append(p.expected, part)
}

// asked counts the tab's requests for a path.
func (p *page) asked(path string) (times int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.requests {
		if r.url == "http://"+p.node.HTTP+path {
			times++
		}
	}
	return times
}

// verdict fails the test if the tab logged an unexpected error or contacted another host.
func (p *page) verdict() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, logged := range p.errors {
		if !slices.ContainsFunc(p.expected, func(part string) bool { return strings.Contains(logged, part) }) {
			p.t.Errorf("browser error: %s", logged)
		}
	}
	for _, r := range p.requests {
		if p.provider != "" && strings.HasPrefix(r.url, p.provider) {
			continue
		}
		if !strings.HasPrefix(r.url, "http://"+p.node.HTTP+"/") && !strings.HasPrefix(r.url, "data:") && !strings.HasPrefix(r.url, "blob:") {
			p.t.Errorf("a request left the node: %s", r.url)
		}
	}
}

// run runs actions in the tab.
func (p *page) run(steps ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, node.Patience)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		p.t.Fatalf("browser: %v", err)
	}
}

// look evaluates an expression in the page. It fails while the page is reloading.
func (p *page) look(expression string, into any) error {
	ctx, cancel := context.WithTimeout(p.ctx, node.Patience)
	defer cancel()
	got, err := chromedp.Run(ctx, chromedp.Evaluate[[]byte]("("+expression+")"))
	if err != nil {
		return err
	}
	return json.Unmarshal(got, into)
}

// eval is like look, but fails the test on error.
func (p *page) eval(expression string, into any) {
	p.t.Helper()
	if err := p.look(expression, into); err != nil {
		p.t.Fatalf("browser: %v in %.200s", err, expression)
	}
}

// wait waits for a condition, and prints the page's text on timeout. ok also returns a description of
// what it saw.
func (p *page) wait(what string, ok func() (bool, string)) {
	p.t.Helper()
	for deadline := time.Now().Add(node.Patience); ; time.Sleep(20 * time.Millisecond) {
		done, saw := ok()
		if done {
			return
		}
		if time.Now().After(deadline) {
			var text string
			err := p.look("location.hash + '\\n' + (document.querySelector('dialog[open]') || document.querySelector('main') || document.body).innerText.slice(0, 3000)", &text)
			p.t.Fatalf("timed out waiting for %s (%s); the page says:\n%s %v", what, saw, text, err)
		}
	}
}

// until waits for an expression to be true.
func (p *page) until(what, expression string) {
	p.t.Helper()
	p.wait(what, func() (ok bool, _ string) {
		if err := p.look("!!("+expression+")", &ok); err != nil {
			return false, err.Error()
		}
		return ok, ""
	})
}

// says waits until the given text is visible.
func (p *page) says(words string) {
	p.t.Helper()
	p.until("the words “"+words+"”", "document.body.innerText.includes("+text(words)+")")
}

// lacks fails the test if the given text is visible now.
func (p *page) lacks(words string) {
	p.t.Helper()
	var all string
	p.eval("document.body.innerText", &all)
	if strings.Contains(all, words) {
		p.t.Fatalf("the page has the words “%s”:\n%s", words, all)
	}
}

// is waits until the page has the given heading.
func (p *page) is(heading string) {
	p.t.Helper()
	p.until("the page “"+heading+"”", "document.querySelector('h1')?.textContent.trim() === "+text(heading))
}

// closesDialog waits until no dialog is open. A node shows a change before the page has the response to it.
func (p *page) closesDialog() {
	p.t.Helper()
	p.until("the dialog to close", "!document.querySelector('dialog[open]')")
}

// settles waits until a page has its data.
func (p *page) settles() {
	p.t.Helper()
	p.until("the page to have its data", "document.querySelector('h1') && !document.querySelector('main .loading[role=status]')")
}

// address returns the URL hash for the given segments.
func address(segments ...string) string {
	escaped := make([]string, len(segments))
	for i, s := range segments {
		escaped[i] = url.PathEscape(s)
	}
	return "#/" + strings.Join(escaped, "/")
}

// visit navigates to a page and waits until it has its data.
func (p *page) visit(segments ...string) {
	p.t.Helper()
	p.follow(address(segments...))
}

// follow navigates to a URL hash. If the page changes, it waits for the new heading, so that nothing
// is read from the previous page.
func (p *page) follow(hash string) {
	p.t.Helper()
	var same bool
	path, _, _ := strings.Cut(hash, "?")
	p.eval("(() => { const page = (h) => JSON.stringify(h.split('/').map((s) => { try { return decodeURIComponent(s); } catch { return s; } })); "+
		"const same = page((location.hash || '#/').split('?')[0]) === page("+text(path)+"); window.leftPage = same ? null : document.querySelector('h1'); location.hash = "+text(hash)+"; return same; })()", &same)
	p.until("the page to change", "document.querySelector('h1') && (!window.leftPage || document.querySelector('h1') !== window.leftPage)")
	p.settles()
}

// reload reloads the page.
func (p *page) reload() {
	p.t.Helper()
	p.run(chromedp.Reload())
	p.settles()
}

// login logs in through the form.
func (p *page) login(name, password string) {
	p.t.Helper()
	p.fill("Username", name)
	p.fill("Password", password)
	p.press("Log in")
}

// loggedIn returns a tab in which the user is logged in.
func (n *console) loggedIn(name, password string) *page {
	n.t.Helper()
	p := n.open()
	p.login(name, password)
	p.is("Overview")
	return p
}

// asGuest returns a tab in which guest is logged in.
func (n *console) asGuest() *page {
	n.t.Helper()
	return n.loggedIn("guest", "guest")
}

// text quotes s for a script.
func text(s string) string {
	b, _ := json.Marshal(s)
	return string(b)
}

// query builds a query string from key and value pairs.
func query(pairs ...string) string {
	v := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		v.Set(pairs[i], pairs[i+1])
	}
	return v.Encode()
}
