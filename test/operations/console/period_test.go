package console

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp/kb"
)

// dragOverChart drags the mouse over the last four tenths of the first chart. A new node has samples only at that end.
func (p *page) dragOverChart() {
	p.t.Helper()
	p.until("a chart", "document.querySelector('.u-over')")
	var box struct{ X, Y, Width float64 }
	p.eval("(e => (e.scrollIntoView({block: 'center'}), e.getBoundingClientRect().toJSON()))(document.querySelector('.u-over'))", &box)
	for i, kind := range []input.DispatchMouseEventType{"mouseMoved", "mousePressed", "mouseMoved", "mouseMoved", "mouseReleased"} {
		x := box.X + box.Width*[]float64{0.599, 0.599, 0.7, 0.999, 0.999}[i]
		p.run(command(input.DispatchMouseEvent, input.DispatchMouseEventParams{Type: kind, X: x, Y: box.Y + 40, Button: "left", ClickCount: 1}))
	}
}

func (p *page) showsRange(text string) {
	p.t.Helper()
	p.until("the range "+text, fmt.Sprintf("document.querySelector('.period [aria-pressed=true]')?.textContent === %q", text))
}

func TestCharts_TheAddressKeepsThePeriod(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.put("orders", 5, "order %d")
	p := n.asGuest()
	p.visit("queues", "/", "orders")
	p.press("8 d")
	p.says("Each point is the peak of 24 min")
	p.until("the range in the address", "location.hash.includes('range=8d')")
	p.follow(address("queues", "/", "orders") + "?range=10m")
	p.showsRange("10 min")
	p.until("the samples of ten minutes", "!document.querySelector('main').innerText.includes('Each point')")

	p.dragOverChart()
	const minutes = "(q => Math.round((q.get('to') - q.get('from')) / 60000))(new URLSearchParams(location.hash.split('?')[1]))"
	p.until("four minutes in the address", minutes+" === 4")
	p.reload()
	p.until("the highest values of the period", `document.querySelector('[aria-label^="Queued messages: Ready max"]')`)
	p.fits("chart-period", "")
	p.eval("(history.back(), true)", new(bool))
	p.showsRange("10 min")

	n.put("orders", 4, "late order %d")
	n.must(http.MethodDelete, "/queues/%2F/orders/contents", nil)
	p.tabTo("the choice of a period", func(f focused) bool { return f.Name == "Period" })
	p.keys(kb.Enter)
	p.says("Samples are kept for eight days")
	p.fits("chart-period-dialog", "")
	p.tabTo("the button", func(f focused) bool { return f.Name == "Show period" })
	p.keys(kb.Enter)
	p.until("ten minutes and the current one in the address", minutes+" === 11")
	p.until("the peak of the current minute", `document.querySelector('[aria-label^="Queued messages: Ready max 9"]')`)
}

func TestCharts_OfferOnlyPeriodsThatCanHaveSamples(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/queues/%2F/scratch", map[string]any{"durable": false})
	p := n.asGuest()
	p.follow(address("queues", "/", "scratch") + "?range=8d")
	p.showsRange("1 h")
	if p.offers("8 h") {
		t.Error("a queue that is not durable offers eight hours")
	}
	yesterday := time.Now().Add(-24 * time.Hour).UnixMilli()
	p.follow(address("queues", "/", "scratch") + fmt.Sprint("?from=", yesterday, "&to=", yesterday+60_000))
	p.says("The period in the address has no samples. They are kept for one hour.")
}

func TestCharts_MarkTheEventsOfTheirObject(t *testing.T) {
	n := start(t)
	for _, name := range []string{"orders", "other"} {
		n.queue(name)
		n.put(name, 5, "order %d")
		n.must(http.MethodDelete, "/queues/%2F/"+name+"/contents", nil)
	}
	p := n.asGuest()
	p.visit("queues", "/", "orders")
	p.says("1 event marked")
	p.tabTo("the list of events", func(f focused) bool { return f.Tag == "SUMMARY" && f.Name == "1 event marked" })
	p.keys(kb.Enter)
	p.until("the purge", "/purged.*orders/i.test(document.querySelector('.chart-events[open]')?.innerText)")
	p.fits("chart-events", "")
	p.until("a link to the timeline", "document.querySelector('.chart-events a').hash.includes('queue=orders')")
}

// The browser turns a link into a period. The link is from the night in which summer time ends in Berlin.
func TestCharts_ALinkHasTheSamePeriodAtEveryAge(t *testing.T) {
	p := start(t).asGuest()
	p.run(command(emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Europe/Berlin"}))
	p.eval("(import('./js/domain/period.js').then(m => { window.period = m }), true)", new(bool))
	p.until("the module", "window.period")
	change := time.Date(2026, 10, 25, 1, 0, 0, 0, time.UTC)
	for _, age := range []time.Duration{5 * time.Minute, 30 * time.Minute, 2 * time.Hour, 7 * 24 * time.Hour} {
		var got struct{ Age, Until int64 }
		link := fmt.Sprintf("{from: '%d', to: '%d'}", change.UnixMilli()-47_000, change.UnixMilli()+61_000)
		p.eval(fmt.Sprintf("period.fixedPeriod(%s, 8 * 86400, %d)", link, change.Add(age).Unix()), &got)
		if got.Age != 180 || got.Until != change.UnixMilli()+120_000 {
			t.Errorf("after %v the period is %+v", age, got)
		}
	}
}

func TestCharts_ShowABacklogBetweenTwoSamples(t *testing.T) {
	n := start(t)
	n.queue("orders")
	began := time.Now().UnixMilli()
	n.put("orders", 77, "order %d")
	n.must(http.MethodDelete, "/queues/%2F/orders/contents", nil)
	p := n.asGuest()
	for _, back := range []int64{60_000, 3 * 3600_000} {
		p.follow(address("queues", "/", "orders") + fmt.Sprint("?from=", began-back, "&to=", time.Now().UnixMilli()+5000))
		p.until("the peak", `document.querySelector('[aria-label^="Queued messages: Ready max 77"]')`)
	}
	p.says("Each point is the peak of 1 min, sampled every 5 s") // the rates
	p.says("Gaps: no data")
	p.fits("chart-peak", "")
}

func TestCharts_KeepTheMarkOfACrashAmongManyPurges(t *testing.T) {
	n := start(t)
	n.queue("orders")
	n.Shows("/api/timeline", "node.start")
	n.Kill()
	n.Restart()
	for range 210 {
		n.must(http.MethodDelete, "/queues/%2F/orders/contents", nil)
	}
	p := n.asGuest()
	p.follow(address() + "?range=10m")
	p.until("the marks beyond the newest 200", `/20[1-9] events marked, and there may be more/.test(document.querySelector('main').innerText)`)
}

func TestCharts_ARangeKeepsTheFocusOnANodesPage(t *testing.T) {
	n := start(t)
	p := n.asGuest()
	p.visit("nodes", n.name())
	p.says("Uptime")
	p.tabTo("the range", func(f focused) bool { return f.Name == "10 min" })
	p.keys(kb.Enter)
	p.showsRange("10 min")
	p.settles()
	p.hasFocus("10 min")
}
