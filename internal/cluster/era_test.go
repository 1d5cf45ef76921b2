package cluster

import (
	"slices"
	"strings"
	"testing"
)

// agedThree is like three, but the Raft log has already reached an index, as it would after months of declares.
func (w *testCluster) agedThree(index uint64) (a, b, c *testNode) {
	w.t.Helper()
	a = w.start("a", nil)
	w.ready(a)
	configuration, term := a.consensus().GetConfiguration().Configuration(), a.Status().Term
	a.kill()
	a.fsm.advance(index)
	if err := a.writeSnapshot(index, term, configuration); err != nil {
		w.t.Fatal(err)
	}
	a = w.start("a", nil)
	w.ready(a)
	b, c = w.start("b", expect(-1)), w.start("c", expect(-1))
	w.ready(b, c)
	w.until("all vote", func() bool { return a.Status().Voters == 3 })
	a.propose(w.t, "before")
	return a, b, c
}

// An index that grows past forceBootLead is no force boot. A node that is away at that time catches up, and sets nothing aside.
func TestEra_IndexGrowsPastTheLead(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, c := w.agedThree(forceBootLead - 40)
		shortLogs(a, b, c)
		w.cut("c")
		for round := range uint64(2) {
			for i := range 100 {
				a.propose(t, "%d %s", i, strings.Repeat("x", 1000))
			}
			w.until("a snapshot is taken", func() bool { return min(a.Status().Snapshot, b.Status().Snapshot) > forceBootLead+100*round })
		}
		w.network.Mend()
		w.until("c is back", func() bool { return w.member(a, "c").Present })
		w.same(a, b, c)
	})
}

// After a force boot of an old cluster, a node that knew more still sets its data aside, and a node that knew less still follows.
func TestEra_ForceBootOfAnOldCluster(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, c := w.agedThree(3 * forceBootLead)
		c.kill()
		a.propose(t, "without c")
		older := c.fs.Kill()
		c = w.start("c", nil)
		w.ready(c)
		a.killForced(t)
		b.propose(t, "without a")
		last := b.Status().Last
		b.kill()
		c.kill()
		a = w.start("a", nil)
		w.ready(a)
		if index := a.Status().Applied; index <= last {
			t.Errorf("the force boot continues at entry %d, and the others have reached %d", index, last)
		}
		c.fs = older
		c = w.start("c", nil)
		w.ready(c)
		b = w.restartForked(w.start("b", mayFork))
		if lines := ownLines(w.same(a, b, c)); !slices.Equal(lines, []string{"before", "without c"}) {
			t.Errorf("all have %q", lines)
		}
	})
}

// A force boot skips the eras into which the caller's counters have grown.
func TestEra_ForceBootSkipsUsedEras(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a := w.start("a", nil)
		w.ready(a)
		a.killForced(t)
		a = w.start("a", func(c *Config) { c.UsedEra = func() uint64 { return 2 } })
		w.ready(a)
		if era := a.Status().Forced; era != 3 {
			t.Errorf("the era is %d", era)
		}
	})
}

func TestEraOfEntry(t *testing.T) {
	for name, c := range map[string]struct{ index, term, era uint64 }{
		"a young cluster":                 {50, 2, 0},
		"an old cluster":                  {5 * forceBootLead, 2, 0},
		"after a force boot":              {forceBootLead + 50, forceBootLead + 2, 1},
		"after that of an old cluster":    {6 * forceBootLead, forceBootLead + 2, 1},
		"a leader with the borrowed term": {50, forceBootLead + 3, 0},
	} {
		if era := eraOfEntry(c.index, c.term); era != c.era {
			t.Errorf("%s has the era %d", name, era)
		}
	}
}
