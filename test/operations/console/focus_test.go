package console

import (
	"testing"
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
