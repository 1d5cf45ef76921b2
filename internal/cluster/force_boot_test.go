package cluster

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
)

// killForced kills a node and requests a force boot for its next start.
func (n *testNode) killForced(t *testing.T) {
	t.Helper()
	if err := ForceBoot(n.fs, testDir); err != nil {
		t.Fatal(err)
	}
	n.kill()
}

// A force-booted member keeps its state and commits alone. The others were a majority of the old voters and committed
// entries without it. They stop when they meet it, and follow it once their callers have set data aside.
func TestForceBoot(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		a.killForced(t)
		b.propose(t, "without a")
		b.kill()
		c.kill()
		a = w.start("a", nil)
		w.ready(a)
		a.propose(t, "alone")

		w.cut("a")
		b, c = w.start("b", mayFork), w.start("c", mayFork)
		w.ready(b, c)
		b.propose(t, "against a")
		w.network.Mend()
		b, c = w.restartForked(b), w.restartForked(c)
		w.until("all are back", func() bool { return w.member(a, "b").Present && w.member(a, "c").Present && a.Status().Voters == 3 })
		c.propose(t, "after")
		lines := slices.DeleteFunc(w.same(a, b, c), func(line string) bool { return strings.Contains(line, ": ") })
		if !slices.Equal(lines[1:], []string{"before", "alone", "after"}) {
			t.Errorf("all have %q", lines)
		}
	})
}

// mayFork lets a node end with ErrForked.
func mayFork(c *Config) {
	fatal := c.Fatal
	c.Fatal = func(err error) {
		if !errors.Is(err, ErrForked) {
			fatal(err)
		}
	}
}

// restartForked waits until n has left its branch, and starts it again.
func (w *testCluster) restartForked(n *testNode) *testNode {
	w.t.Helper()
	w.until("the node has forked", func() bool { return n.raftLog.has(keyForked) })
	n.kill()
	told := false
	n = w.start(n.config.Name, func(c *Config) { c.Forked = func() { told = true } })
	if !told {
		w.t.Errorf("%s has not set its data aside", n.config.Name)
	}
	w.ready(n)
	return n
}

// A node that knows no more than the force-booted one has nothing to set aside, also after a second force boot.
func TestForceBoot_OlderNodeJustFollows(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		c.kill()
		a.propose(t, "without c")
		b.kill()
		for range 2 {
			a.killForced(t)
			a = w.start("a", nil)
			w.ready(a)
		}
		c = w.start("c", nil)
		w.ready(c)
		if lines := ownLines(w.same(a, c)); !slices.Contains(lines, "without c") {
			t.Errorf("both have %q", lines)
		}
	})
}

// Nodes that were removed after a force boot are a majority of the old voters, and return together.
func TestForceBoot_RemovedMajorityReturns(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		a.killForced(t)
		b.propose(t, "without a")
		b.kill()
		c.kill()
		a = w.start("a", nil)
		w.ready(a)
		for _, lost := range []*testNode{b, c} {
			w.until("a node is removed", func() bool { return a.Forget(t.Context(), lost.config.ID) == nil })
		}
		a.propose(t, "alone")
		b, c = w.start("b", mayFork), w.start("c", mayFork)
		w.until("one has forked", func() bool { return b.raftLog.has(keyForked) || c.raftLog.has(keyForked) })
		if !b.raftLog.has(keyForked) {
			b, c = c, b
		}
		b, c = w.restartForked(b), w.restartForked(c)
		if lines := ownLines(w.same(a, b, c)); !slices.Equal(lines, []string{"before", "alone"}) {
			t.Errorf("all have %q", lines)
		}
	})
}

// Two nodes are force-booted, each without the other. The one that is forced again prevails.
func TestForceBoot_OfTwoNodes(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		a.killForced(t)
		b.killForced(t)
		c.kill()
		b = w.start("b", nil)
		w.ready(b)
		b.propose(t, "of b")
		b.kill()
		a = w.start("a", nil)
		w.ready(a)
		for range 20 {
			a.propose(t, "of a")
		}
		a.killForced(t)
		a = w.start("a", nil)
		w.ready(a)
		w.same(a, w.restartForked(w.start("b", mayFork)))
	})
}

// A force boot does nothing if the cluster has a leader.
func TestForceBoot_NotNeeded(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		a.killForced(t)
		b.propose(t, "without a")
		a = w.start("a", nil)
		w.ready(a)
		if lines, term := w.same(a, b, c), a.Status().Term; !slices.Contains(lines, "without a") || term > forceBootLead {
			t.Errorf("term %d, %q", term, lines)
		}
	})
}

// A node gets the request while it waits for its cluster, which then returns. A restart during a later partition forces nothing.
func TestForceBoot_EndsWithItsOutage(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		for _, n := range []*testNode{a, b, c} {
			n.kill()
		}
		a = w.start("a", nil)
		pass(forceBootTimeout)
		if err := ForceBoot(a.fs, testDir); err != nil {
			t.Fatal(err)
		}
		b, c = w.start("b", nil), w.start("c", nil)
		w.ready(a, b, c)

		w.cut("a")
		a.kill()
		a = w.start("a", nil)
		pass(2 * forceBootTimeout)
		if a.Status().Forced != 0 {
			t.Fatal("the node has forced a boot")
		}
		w.network.Mend()
		w.ready(a)
		w.same(a, b, c)
	})
}

// A node can be force-booted repeatedly.
func TestForceBoot_Again(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a := w.start("a", nil)
		w.ready(a)
		for range 3 {
			a.propose(t, "line")
			a.killForced(t)
			a = w.start("a", nil)
			w.ready(a)
		}
		if n := len(slices.DeleteFunc(a.recorder.lines(), func(line string) bool { return line != "line" })); n != 3 || a.Status().Forced != 3 {
			t.Errorf("%d lines are left after %d times", n, a.Status().Forced)
		}
	})
}

// damage kills a node and corrupts a byte of its Raft log, just after the first occurrence of mark.
func (n *testNode) damage(t *testing.T, mark string) {
	t.Helper()
	n.kill()
	for _, name := range n.fs.Names() {
		if at := bytes.Index(n.fs.Content(name), []byte(mark)); at >= 0 && strings.HasSuffix(name, logSuffix) {
			n.fs.Edit(name, func(data []byte) []byte { data[at]++; return data })
			return
		}
	}
	t.Fatalf("%q is nowhere in the log", mark)
}

// ownLines returns the lines that the test proposed, without registrations and fences.
func ownLines(lines []string) []string {
	return slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, ": ") || strings.HasPrefix(line, "first") })
}

// A lone node with a damaged Raft log continues with the entries committed before the damage.
func TestForceBoot_DamagedLog(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a := w.start("a", nil)
		w.ready(a)
		for _, line := range []string{"one", "two", "three", "four"} {
			a.propose(t, "%s", line)
		}
		cluster := a.Status().Cluster
		a.damage(t, "three")
		a = w.start("a", nil)
		pass(time.Minute)
		if waits := a.formation.waits(); a.Status().Cluster != "" || !strings.Contains(waits, "rabbitmqctl force_boot") {
			t.Errorf("in cluster %q it %s", a.Status().Cluster, waits)
		}
		for _, more := range []string{"five", "six"} {
			a.killForced(t)
			a = w.start("a", nil)
			w.ready(a)
			a.propose(t, "%s", more)
		}
		if lines := ownLines(a.recorder.lines()); !slices.Equal(lines, []string{"one", "two", "five", "six"}) || a.Status().Cluster != cluster {
			t.Errorf("cluster %s has %q, it was %s", a.Status().Cluster, lines, cluster)
		}
	})
}

// If the power is cut at any point in that force boot, the next start completes it.
func TestForceBoot_DamagedLogPowerCuts(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a := w.start("a", nil)
		w.ready(a)
		for _, line := range []string{"one", "two", "three"} {
			a.propose(t, "%s", line)
		}
		a.damage(t, "two")
		if err := ForceBoot(a.fs, testDir); err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex
		var images []*disk.MemoryFS
		w.changing = func(fs *disk.MemoryFS) {
			mu.Lock()
			defer mu.Unlock()
			if slices.Contains(fs.Names(), filepath.Join(testDir, forceBootName)) { // the force boot has not finished
				all := len(images) % 2 // keep either all or none of the unsynced data
				images = append(images, fs.Crash(func(n int) int { return all * (n - 1) }))
			}
		}
		a = w.start("a", nil)
		w.ready(a)
		w.changing = nil
		a.kill()
		mu.Lock()
		defer mu.Unlock()
		if len(images) < 20 {
			t.Fatalf("it took %d changes of the disk", len(images))
		}
		for i := 0; i < len(images); i += race.Pick(1, 15) {
			a.fs = images[i]
			a = w.start("a", nil)
			w.ready(a)
			if lines := ownLines(a.recorder.lines()); !slices.Equal(lines, []string{"one"}) {
				t.Errorf("after cut %d of %d it has %q", i, len(images), lines)
			}
			a.kill()
		}
	})
}

// If the last snapshot is also damaged, the previous one is used. Without any snapshot the entries are
// useless.
func TestForceBoot_DamagedSnapshots(t *testing.T) {
	for damaged := range keepSnapshots + 1 {
		inMemory(t, func(t *testing.T, w *testCluster) {
			a := w.start("a", nil)
			w.ready(a)
			takeSnapshots(t, a)
			a.propose(t, "last")
			before := ownLines(a.recorder.lines())
			a.damage(t, "last")
			damageSnapshots(t, a, damaged, func(int) int { return 1 })
			if err := ForceBoot(a.fs, testDir); err != nil {
				t.Fatal(err)
			}
			a = w.start("a", nil)
			w.ready(a)
			a.propose(t, "new")
			want := append(before[:len(before)-1], "new")
			if damaged == keepSnapshots {
				want = []string{"new"}
			}
			if lines := ownLines(a.recorder.lines()); !slices.Equal(lines, want) {
				t.Errorf("with %d damaged snapshots %d lines are left of %d", damaged, len(lines), len(before))
			}
		})
	}
}

// Nothing is lost if the last snapshot covers all damaged entries.
func TestForceBoot_DamageBeforeSnapshot(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a := w.start("a", nil)
		w.ready(a)
		takeSnapshots(t, a)
		a.propose(t, "last")
		before := ownLines(a.recorder.lines())
		a.raftLog.mu.RLock()
		first := a.raftLog.places[0]
		a.raftLog.mu.RUnlock()
		a.kill()
		a.fs.Edit(first.file.name, func(data []byte) []byte { data[first.off]++; return data })
		if err := ForceBoot(a.fs, testDir); err != nil {
			t.Fatal(err)
		}
		a = w.start("a", nil)
		w.ready(a)
		if lines := ownLines(a.recorder.lines()); !slices.Equal(lines, before) || a.Status().Term < forceBootLead {
			t.Errorf("%d lines are left of %d", len(lines), len(before))
		}
	})
}

// Returning members follow the force-booted node whatever their own state, as they do when there is no
// damage.
func TestForceBoot_DamagedMember(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		a.propose(t, "damaged")
		a.propose(t, "behind")
		a.damage(t, "damaged")
		b.propose(t, "without a")
		b.kill()
		c.kill()
		if err := ForceBoot(a.fs, testDir); err != nil {
			t.Fatal(err)
		}
		a = w.start("a", nil)
		w.ready(a)
		a.propose(t, "alone")
		b, c = w.restartForked(w.start("b", nil)), w.restartForked(w.start("c", nil))
		w.until("three vote", func() bool { return a.Status().Voters == 3 })
		if lines := ownLines(w.same(a, b, c)); !slices.Equal(lines, []string{"before", "alone"}) {
			t.Errorf("all have %q", lines)
		}
	})
}

// A member with a damaged Raft log resyncs from the others if they have a leader.
func TestForceBoot_DamagedLogNotNeeded(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		a.propose(t, "damaged")
		a.damage(t, "damaged")
		if err := ForceBoot(a.fs, testDir); err != nil {
			t.Fatal(err)
		}
		a = w.start("a", nil)
		w.ready(a)
		if lines, term := ownLines(w.same(a, b, c)), a.Status().Term; !slices.Equal(lines, []string{"before", "damaged"}) || term > forceBootLead {
			t.Errorf("term %d, %q", term, lines)
		}
	})
}
