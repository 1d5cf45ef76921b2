package cluster

import (
	"errors"
	"slices"
	"testing"
	"time"
)

// restartWithoutLog damages the Raft log of a killed node, and starts it again.
func (w *testCluster) restartWithoutLog(n *testNode) *testNode {
	w.t.Helper()
	n.fs.Edit(raftFileName(testDir, 1), func(data []byte) []byte { data[100] ^= 1; return data })
	return w.start(n.config.Name, nil)
}

// The followers still name a leader that has lost its log, so it asks itself to be admitted. It must wait for a real
// leader, which takes its vote away.
func TestRejoin_FormerLeaderDoesNotAdmitItself(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		leader := w.leader(a, b, c)
		rest := others(leader, a, b, c)
		w.network.Cut(hostOf(rest[0].config.Name), hostOf(rest[1].config.Name))
		w.network.Cut(hostOf(rest[1].config.Name), hostOf(rest[0].config.Name))
		leader.kill()
		empty := w.restartWithoutLog(leader)
		pass(10 * time.Second)
		if empty.clusterID() != "" {
			t.Fatal("it has joined a cluster that has no leader")
		}
		w.network.Mend()
		w.ready(empty)
		if lines := w.same(empty, rest[0], rest[1]); !slices.Contains(lines, "before") {
			t.Errorf("%q", lines)
		}
	})
}

// The first snapshot of a cluster has its founder as the only voter. A founder that catches up must not get that vote back.
func TestRejoin_FounderIsCutOffAfterTheSnapshot(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		if first := a.recorder.lines()[0]; first != "first by a" {
			t.Fatal(first)
		}
		a.kill()
		w.leader(b, c)
		cutOffAfterSnapshot(t, w, w.restartWithoutLog(a), b, c)
	})
}

// After a force boot the returning nodes may elect a leader of their own, which does not know that the force-booted node has
// admitted the founder without a vote. The founder must not take that leader's first snapshot either.
func TestRejoin_FounderWasAdmittedByAnotherLeader(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		a.kill()
		w.leader(b, c)
		if err := setAside(a.fs, testDir); err != nil {
			t.Fatal(err)
		}
		admitted := testLog(t, a.fs)
		if err := errors.Join(admitted.remember(keyCluster, []byte(b.clusterID())), admitted.Close()); err != nil {
			t.Fatal(err)
		}
		cutOffAfterSnapshot(t, w, w.start("a", nil), b, c)
	})
}

// cutOffAfterSnapshot isolates the founder a as soon as it has installed a snapshot. It must not lead, and must catch up later.
func cutOffAfterSnapshot(t *testing.T, w *testCluster, a, b, c *testNode) {
	t.Helper()
	for began := time.Now(); a.fsm.index() == 0; pass(w.network.Delay / 2) {
		if time.Since(began) > 10*time.Second {
			t.Fatal("it gets no snapshot")
		}
	}
	w.cut("a")
	pass(10 * time.Second)
	if a.leadershipNow() != nil {
		t.Fatalf("it leads a cluster of its own, with %q", a.recorder.lines())
	}
	w.network.Mend()
	w.ready(a)
	w.until("three vote", func() bool { return b.Status().Voters == 3 })
	w.same(a, b, c)
}
