package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
)

// ownData simulates the data that a node's caller keeps on disk.
type ownData struct {
	durable  atomic.Uint64
	restored atomic.Bool
}

// restart kills a node and restarts it with found as its durable position.
func (w *testCluster) restart(n *testNode, found uint64) (*testNode, *ownData) {
	n.kill()
	return w.restore(n, n.fs, found)
}

// restore starts a node that is down from these files, with found as its durable position.
func (w *testCluster) restore(n *testNode, files *disk.MemoryFS, found uint64) (*testNode, *ownData) {
	n.fs = files
	d := &ownData{}
	d.durable.Store(found)
	return w.start(n.config.Name, func(c *Config) {
		c.Found, c.Durable, c.Restored = found, d.durable.Load, func() { d.restored.Store(true) }
	}), d
}

// grow advances a node's durable position and waits for the cluster to commit it.
func (w *testCluster) grow(n *testNode, to uint64) *testNode {
	n, data := w.restart(n, 0)
	w.ready(n)
	data.durable.Store(to)
	pass(2 * markInterval)
	return n
}

// A disk that has lost data is detected, even by members that were also down. A disk that has caught
// up is not flagged.
func TestRestored(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		b, c = w.grow(b, 100), w.grow(c, 100)
		a, _ = w.restart(a, 0)
		b, whole := w.restart(b, 100)
		c, old := w.restart(c, 99)
		if w.ready(a, b, c); !old.restored.Load() || whole.restored.Load() {
			t.Errorf("restored: the old disk %t, the current one %t", old.restored.Load(), whole.restored.Load())
		}
		c, again := w.restart(c, 99)
		if w.ready(c); again.restored.Load() {
			t.Error("the loss counts twice")
		}
	})
}

// Writes made by starts that reach no other member do not make a restored backup look current.
func TestRestored_AfterIsolatedStarts(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, _, _, c *testNode) {
		c = w.grow(c, 100)
		w.cut("c")
		c, _ = w.restart(c, 99)
		pass(5 * markInterval)
		c, data := w.restart(c, 101)
		w.network.Mend()
		if w.ready(c); !data.restored.Load() {
			t.Error("the restored disk was not detected")
		}
	})
}

// The first restore lowers the mark, so the later copy has a higher position.
func TestRestored_FirstFromAnEarlierCopy(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, _, _, c *testNode) {
		earlier := c.fs.Kill()
		c = w.grow(c, 100)
		later := c.fs.Kill()
		c.kill()
		c, _ = w.restore(c, earlier, 1)
		w.ready(c)
		c.kill()
		c, data := w.restore(c, later, 100)
		if w.ready(c); !data.restored.Load() {
			t.Error("the restored disk was not detected")
		}
	})
}

// The cluster has the process, and the node has stored nothing after its registration.
func TestRestored_NotAfterACrashDuringTheRegistration(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, _, c *testNode) {
		c.kill()
		atRegistration := make(chan *disk.MemoryFS, 1)
		started := make(chan struct{})
		c = w.start("c", func(config *Config) {
			register := config.Register
			config.Register = func(process uint64) []byte {
				<-started
				if len(atRegistration) == 0 {
					atRegistration <- c.fs.Kill()
				}
				return register(process)
			}
		})
		close(started)
		w.ready(c)
		w.same(a, c)
		c.kill()
		c, data := w.restore(c, <-atRegistration, 0)
		if w.ready(c); data.restored.Load() {
			t.Error("the disk counts as restored")
		}
	})
}

// Marks do not reach the machine, an idle node proposes none, and no caller waits for an unresponsive
// node to apply one.
func TestMarks_CostNothing(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		all := []*testNode{a, b, c}
		leader := w.leader(all...)
		followers := others(leader, all...)
		busy, data := w.restart(followers[0], 1)
		silent := followers[1]
		w.ready(busy)
		if err := silent.Serve(t.Context()); err != nil {
			t.Fatal(err)
		}
		busy.propose(t, "last")
		idle := leader.Status().Applied
		if pass(5 * markInterval); leader.Status().Applied != idle {
			t.Error("an idle cluster appends")
		}
		w.cut(silent.config.Name)
		data.durable.Store(2)
		w.until("the mark", func() bool { return busy.Status().Applied > idle })
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if busy.Spread(ctx); ctx.Err() != nil {
			t.Error("Spread waits for the mark")
		}
		if lines := busy.recorder.lines(); lines[len(lines)-1] != "last" {
			t.Errorf("the machine has %q", lines)
		}
	})
}

// A node whose disk cannot store marks keeps its lease until it misses a real change.
func TestMarks_AreNotNeededForALease(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		followers := others(w.leader(a, b, c), a, b, c)
		busy, data := w.restart(followers[0], 1)
		full := followers[1]
		w.ready(busy)
		w.same(busy, full)
		full.fs.Limit(full.fs.Used())
		full.raftLog.writing.Lock()
		last := full.raftLog.files[len(full.raftLog.files)-1]
		last.size = last.end + full.raftLog.reserve()
		full.raftLog.writing.Unlock()
		for range 5 {
			data.durable.Add(1)
			pass(markInterval)
		}
		if full.Status().Applied == busy.Status().Applied || !full.Leased() {
			t.Errorf("it has applied %d of %d, and a lease: %t", full.Status().Applied, busy.Status().Applied, full.Leased())
		}
		busy.propose(t, "a change")
		if pass(2 * leaseTime); full.Leased() {
			t.Error("it has a lease without the change")
		}
	})
}

// A node reports another node that runs on a copy of its data directory.
func TestRestored_BesideTheOriginal(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, _, _, c *testNode) {
		clone := w.start("d", func(d *Config) { d.ID, d.Expect, d.Join = c.config.ID, -1, []string{c.config.Listen} })
		if _, err := clone.ask(t.Context(), c.config.Listen, question{Ask: "who"}); !errors.Is(err, errCopy) {
			t.Errorf("the original is %v", err)
		}
	})
}

// A process was numbered by a clock that was ahead, and the restored disk has forgotten it.
func TestRestored_AfterAClockThatWasAhead(t *testing.T) {
	for _, forgotten := range []uint64{1, 1000} { // starts; after one, the number would be used twice
		situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
			n := others(w.leader(a, b, c), a, b, c)[0]
			restartAfter := func(last uint64) {
				err := n.raftLog.remember(keyProcess, binary.LittleEndian.AppendUint64(nil, last))
				if err != nil {
					t.Fatal(err)
				}
				n, _ = w.restart(n, 0)
			}
			restartAfter(uint64(time.Now().Add(2 * time.Hour).UnixMilli()))
			w.ready(n)
			ahead := n.process
			restartAfter(ahead - forgotten)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := n.Registered(ctx)
			if !errors.Is(err, ErrRenumbered) {
				t.Fatalf("the first start: %v", err)
			}
			n, _ = w.restart(n, 0)
			w.ready(n)
			if n.process <= ahead {
				t.Errorf("process %d follows %d", n.process, ahead)
			}
		})
	}
}
