package console

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

func TestFocus_GoesToTheHeadingWhenItsControlIsGone(t *testing.T) {
	n := start(t)
	n.queue("q")
	n.bind("amq.direct", "q", "k", map[string]any{})
	p := n.asGuest()
	p.hasFocus("Overview")
	p.visit("exchanges", "/", "amq.direct")
	p.says("Unbind")
	p.enter("Unbind amq.direct k")
	p.asks("Unbind?")
	p.enter("Unbind")
	p.hasFocus("amq.direct")
}

func TestFocus_TheBulkBarFollowsTheList(t *testing.T) {
	n := start(t)
	n.queue("q")
	p := n.asGuest()
	p.visit("queues")
	p.tabTo("the queue's box", func(f focused) bool { return f.Name == "Select q" })
	p.keys(" ")
	p.says("1 queue selected")
	p.tabTo("the bar", func(f focused) bool {
		if f.InNav {
			t.Fatal("Tab has left the page before it reached the bar")
		}
		return f.Name == "Select none"
	})
}

func TestFocus_IsNotHiddenByTheBars(t *testing.T) {
	const rows = 12
	n := start(t)
	for i := range rows {
		n.queue(fmt.Sprintf("q%02d", i))
	}
	p := n.asGuest()
	p.resize(1280, 400)
	p.visit("queues")
	p.says("q00")
	p.tabTo("the first box", func(f focused) bool { return f.Name == "Select q00" })
	p.keys(" ")
	p.says("1 queue selected")
	for _, modifiers := range [][]chromedp.Modifier{nil, {chromedp.ModifierShift}} {
		for range 2 * (rows - 1) {
			p.keys(kb.Tab, modifiers...)
			p.until("the focus to be in sight", `(e => (r => e.contains(document.elementFromPoint(r.x + 5, r.y + r.height / 2)))(e.getBoundingClientRect()))(document.activeElement)`)
		}
	}
}
