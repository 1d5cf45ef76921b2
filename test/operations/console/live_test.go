package console

import (
	"net/http"
	"testing"
)

// These scripts hide and show the tab. A hidden tab gets no live updates.
const (
	lookAway = "(Object.defineProperty(document, 'hidden', { configurable: true, get: () => true }), document.dispatchEvent(new Event('visibilitychange')))"
	lookBack = "(delete document.hidden, document.dispatchEvent(new Event('visibilitychange')))"
)

// resumed counts the event streams that resumed an earlier one.
func (p *page) resumed() (times int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.requests {
		if r.after != "" {
			times++
		}
	}
	return times
}

// When a tab becomes visible again, it resumes its event stream and shows what happened meanwhile.
func TestStreamResumes(t *testing.T) {
	n := start(t)
	n.queue("before")
	p := n.asGuest()
	p.visit("queues")
	p.says("before")
	const live = "document.querySelector('.pulse.live')"
	p.until("live updates", live)
	away := func() { p.t.Helper(); p.eval(lookAway, new(bool)); p.until("the stream to end", "!"+live) }
	back := func() { p.t.Helper(); p.eval(lookBack, new(bool)); p.until("live updates to resume", live) }
	p.wait("a stream that resumes", func() (bool, string) {
		away() // succeeds once the list has arrived as an event
		back()
		return p.resumed() > 0, ""
	})
	resumed := p.resumed()
	away()
	n.queue("meanwhile")
	back()
	p.says("meanwhile")
	n.must(http.MethodDelete, "/queues/%2F/before", nil)
	p.until("what is gone to go", "!document.querySelector('main tbody').innerText.includes('before')")
	if p.resumed() == resumed {
		t.Error("the stream restarted")
	}
}
