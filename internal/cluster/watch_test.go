package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// journal captures a node's log output.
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

// logged starts a node and captures its log.
func (w *testCluster) logged(name string) (*testNode, *journal) {
	w.t.Helper()
	j := &journal{}
	return w.start(name, func(c *Config) { c.Log = slog.New(slog.NewTextHandler(j, nil)) }), j
}

// A member without a majority logs which nodes it needs, whether or not it is already serving clients.
func TestWatch_NoMajority(t *testing.T) {
	situation(t, func(_ *testing.T, w *testCluster, a, b, c *testNode) {
		for _, n := range []*testNode{a, b, c} {
			n.kill()
		}
		const missing = `missing="10.0.0.2:7946 refuses connections: no node runs there; 10.0.0.3:7946 refuses connections: no node runs there"`
		a, log := w.logged("a")
		w.until("the node logs that it is waiting", func() bool {
			return log.has("continue without them\" " + missing)
		})
		b, c = w.start("b", nil), w.start("c", nil)
		w.ready(a, b, c)
		b.kill()
		c.kill()
		w.until("the node logs what keeps working", func() bool { return log.has("failovers must wait\" " + missing) })
	})
}

// A starting member logs the current state of the others, not their history.
func TestWatch_SkipsOldEvents(t *testing.T) {
	situation(t, func(_ *testing.T, w *testCluster, a, b, c *testNode) {
		c.kill()
		w.until("c is down", func() bool { return !w.member(b, "c").Present })
		c = w.start("c", nil)
		w.until("c is back", func() bool { return w.member(b, "c").Present })
		b.Close()
		b, log := w.logged("b")
		w.ready(b)
		w.until("it knows c", func() bool { return log.has(`"a node of the cluster is up" node=c`) })
		if log.has("is down") {
			t.Errorf("%s", log.text.String())
		}
		w.same(a, b, c)
	})
}
