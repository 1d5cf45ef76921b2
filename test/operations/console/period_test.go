package console

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp/kb"
)

// dragOverChart drags the mouse over the right half of the first chart.
func (p *page) dragOverChart() {
	p.t.Helper()
	p.until("a chart", "document.querySelector('.u-over')")
	var box struct{ X, Y, Width float64 }
	p.eval("(e => (e.scrollIntoView({block: 'center'}), e.getBoundingClientRect().toJSON()))(document.querySelector('.u-over'))", &box)
	for i, kind := range []input.DispatchMouseEventType{"mouseMoved", "mousePressed", "mouseMoved", "mouseMoved", "mouseReleased"} {
		x := box.X + box.Width*[]float64{0.5, 0.5, 0.7, 0.9, 0.9}[i]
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
	p.says("Each point is the peak of 25 min")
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

	p.tabTo("the choice of a period", func(f focused) bool { return f.Name == "Period" })
	p.keys(kb.Enter)
	p.says("Samples are kept for eight days")
	p.fits("chart-period-dialog", "")
	p.tabTo("the button", func(f focused) bool { return f.Name == "Show period" })
	p.keys(kb.Enter)
	p.until("ten minutes in the address", minutes+" === 10")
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
