package console

import (
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// badgeIs waits for the text beside Health in the navigation.
func (p *page) badgeIs(want string) {
	p.t.Helper()
	p.until("the badge “"+want+"”", "(document.querySelector('nav .trouble')?.textContent ?? '') === "+text(want))
}

// loseWorker gives a queue a consumer that leaves at once.
func (n *console) loseWorker(queue string) {
	n.t.Helper()
	ch := n.Channel()
	_, err := ch.Consume(queue, "", false, false, false, false, nil)
	must.OK(n.t, err)
	must.OK(n.t, ch.Close())
}

func TestHealth_NoticesStandApartFromWarnings(t *testing.T) {
	n := start(t)
	for _, queue := range []string{"orders", "orders.failed", "mail.failed"} {
		n.queue(queue)
		n.put(queue, 3, "%d")
	}
	n.loseWorker("orders")
	p := n.asGuest()
	p.says("Messages without consumers: orders")
	p.visit("health")
	p.badgeIs("1")
	p.until("one warning", "document.querySelector('.findings.warn .count')?.textContent === '1'")
	p.until("two notices", "document.querySelector('.findings.info .count')?.textContent === '2'")
	p.fits("notices", "")
}

func TestHealth_MuteAndUnmute(t *testing.T) {
	n := start(t)
	n.queue("archive")
	n.loseWorker("archive")
	n.put("archive", 3, "%d")
	p := n.asGuest()
	p.says("Messages without consumers: archive")
	p.badgeIs("1")
	p.press("Mute: archive, no consumers")
	p.fill("For", "7 days")
	p.fill("Reason", "read on Mondays")
	p.fits("mute-dialog", "")
	p.press("Mute")
	p.badgeIs("")
	p.lacks("Messages without consumers")
	n.Shows("/api/audit", `seconds=604800.*read on Mondays`)
	p.visit("queues")
	p.says("archive")
	p.lacks("no consumers")
	p.visit("health")
	p.says("All findings are muted")
	p.says("Muted until")
	p.fits("muted", "")
	p.press("Unmute: archive, no consumers")
	p.says("Messages without consumers")
	p.badgeIs("1")
	p.lacks("Muted until")
}

// A worker has an old password. Its refusals are a finding, and stand beside that of its queue.
func TestHealth_RefusedWorker(t *testing.T) {
	n := start(t)
	n.queue("invoices")
	n.must(http.MethodPut, "/users/billing", map[string]any{"password": "old-secret", "tags": ""})
	n.must(http.MethodPut, "/permissions/%2F/billing", map[string]any{"configure": ".*", "write": ".*", "read": ".*"})
	uri := "amqp://billing:old-secret@" + n.Addr
	worker, err := amqp.Dial(uri)
	must.OK(t, err)
	ch, err := worker.Channel()
	must.OK(t, err)
	_, err = ch.Consume("invoices", "", false, false, false, false, nil)
	must.OK(t, err)
	p := n.asGuest()
	must.OK(t, worker.Close())
	n.must(http.MethodPut, "/users/billing", map[string]any{"password": "new-secret", "tags": ""})
	n.put("invoices", 5, "%d")
	repeat(t, time.Second, func() { _, _ = amqp.Dial(uri) })
	p.visit("health")
	p.says("Clients that are refused")
	p.firstRow("Refusals", `billing.*127\.0\.0\.1.* ago`)
	p.until("the related fact", `document.querySelector('[aria-label="Messages without consumers"] .related')?.innerText.includes('billing')`)
	p.lacks("-secret")
	p.fits("refused-health", "Refusals")
	p.press("invoices")
	p.until("the same on the queue's page", "document.querySelector('.note .related')?.innerText.includes('billing')")
	p.fits("refused-queue", "")
	p.visit("")
	p.fits("refused-overview", "")
}

// answering returns the node behind a proxy that answers for the paths with a prefix: with the given body, with an
// error while that is empty, and not at all while it is "hang".
func (n *console) answering(prefix string, body *atomic.Value) *console {
	proxy := &httputil.ReverseProxy{FlushInterval: -1, ErrorLog: log.New(n.t.Output(), "", 0), Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", n.HTTP
	}}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := body.Load()
		switch {
		case !strings.HasPrefix(r.URL.Path, prefix):
			proxy.ServeHTTP(w, r)
		case answer == "hang":
			<-r.Context().Done()
		case answer == "":
			w.WriteHeader(http.StatusInternalServerError)
		default:
			fmt.Fprint(w, answer)
		}
	}))
	n.t.Cleanup(front.Close)
	n.t.Cleanup(front.CloseClientConnections)
	return &console{&node.Node{HTTP: front.Listener.Addr().String()}, n.t}
}

func TestHealth_ShowsOnlyWhatTheNodeSays(t *testing.T) {
	const empty = `"checked_at":1,"queues":0,"counts":{"critical":0,"warning":0,"info":0,"muted":0},"kinds":{},"findings":[]`
	var report atomic.Value
	report.Store("{" + empty + "}")
	p := start(t).answering("/api/health/findings", &report).asGuest()
	p.expect("status of 500")
	answer := func(body, words string) {
		t.Helper()
		report.Store(body)
		p.clickOn(".pulse")
		p.says(words)
		p.lacks("No problems found")
	}
	p.visit("health")
	p.says("No problems found")
	answer("", "health is unknown")
	p.badgeIs("?")
	p.fits("unknown-health", "")
	answer(`{"partial":true,`+empty+"}", "may be incomplete")
	answer(`{"checked_at":1,"queues":0,"counts":{"critical":300,"warning":0,"info":0,"muted":0},"kinds":{"heat":300},"findings":[
		{"id":"1","kind":"heat","subject":"rack","heading":"Hot racks","label":"hot","severity":"critical","summary":"<b>Rack 7</b> is hot","advice":"","since":1}]}`,
		"<b>Rack 7</b> is hot")
	p.says("and 299 more")
	p.badgeIs("99+")
	p.visit("")
	p.says("Hot racks: 300")
	answer("hang", "The findings on this page are from")
}

// The banners of alarms and dead nodes come from the findings, so no page may drop the banners without a word.
func TestHealth_EveryPageSaysWhenItIsUnknown(t *testing.T) {
	var report atomic.Value
	report.Store("")
	p := start(t).answering("/api/health/findings", &report).open()
	p.expect("status of 500")
	p.login("guest", "guest")
	p.is("Overview")
	p.visit("queues")
	p.says("health is unknown")
}

// Equal findings share their advice, and a finding that one action ends has a button for it.
func TestHealth_OneLineAndAButton(t *testing.T) {
	n := start(t)
	for _, name := range []string{"mail", "orders", "reports"} {
		n.queue(name)
		n.must(http.MethodPut, at("queues", "/", name, "pause"), nil)
	}
	p := n.asGuest()
	p.visit("health")
	p.says("reports: Deliveries are paused.")
	p.until("the advice once", "document.querySelector('main').innerText.split('Consumers get nothing').length === 2")
	p.fits("health-lines", "")
	p.press("Resume reports")
	p.until("the finding to end", "!document.querySelector('main .findings').innerText.includes('reports')")
}
