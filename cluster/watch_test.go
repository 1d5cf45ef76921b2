package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// journal keeps what a node logs.
type journal struct {
	mu   sync.Mutex
	text bytes.Buffer // guarded by mu
}

func (j *journal) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(p)
}

func (j *journal) has(text string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Contains(j.text.String(), text)
}

// logged starts a node whose log is looked at.
func (w *world) logged(name string) (*testNode, *journal) {
	w.t.Helper()
	j := &journal{}
	return w.start(name, func(c *Config) { c.Log = slog.New(slog.NewTextHandler(j, nil)) }), j
}

// A member that finds no majority says whom it needs, whether it serves clients already or not.
func TestWatch_NoMajority(t *testing.T) {
	situation(t, func(_ *testing.T, w *world, a, b, c *testNode) {
		for _, n := range []*testNode{a, b, c} {
			n.kill()
		}
		const missing = `missing="10.0.0.2:7946 refuses connections: no node runs there; 10.0.0.3:7946 refuses connections: no node runs there"`
		a, log := w.logged("a")
		w.until("it says that it waits", func() bool {
			return log.has("have this node go on without them\" " + missing)
		})
		b, c = w.start("b", nil), w.start("c", nil)
		w.ready(a, b, c)
		b.kill()
		c.kill()
		w.until("it says what goes on", func() bool { return log.has("until that changes\" " + missing) })
	})
}

// A member that starts tells how the others are now, not how they were before.
func TestWatch_TellsNoOldNews(t *testing.T) {
	situation(t, func(_ *testing.T, w *world, a, b, c *testNode) {
		c.kill()
		w.until("c is away", func() bool { return !w.member(b, "c").Present })
		c = w.start("c", nil)
		w.until("c is back", func() bool { return w.member(b, "c").Present })
		b.Close()
		b, log := w.logged("b")
		w.ready(b)
		w.until("it knows c", func() bool { return log.has(`"a node of the cluster is here" node=c`) })
		if log.has("is away") {
			t.Errorf("%s", log.text.String())
		}
		w.same(a, b, c)
	})
}
