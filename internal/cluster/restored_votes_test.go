package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// expectNoLeader checks that the nodes elect none for a minute.
func (w *testCluster) expectNoLeader(nodes ...*testNode) {
	w.t.Helper()
	for range 600 {
		pass(100 * time.Millisecond)
		for _, n := range nodes {
			if leader, _ := n.leaderNow(); leader != "" {
				w.t.Fatalf("%s follows %s", n.config.Name, n.name(leader))
			}
		}
	}
}

// expectChange checks that the nodes register, and have the change of changeAndKillRestored.
func (w *testCluster) expectChange(nodes ...*testNode) {
	w.t.Helper()
	w.ready(nodes...)
	w.same(nodes...)
	if lines := nodes[0].recorder.lines(); !slices.Contains(lines, "lost") {
		w.t.Errorf("the machine has %q", lines)
	}
}

// waitWithoutCurrent kills current, starts the others as startOthers does, and checks that they elect no leader.
func (o *outage) waitWithoutCurrent(found uint64) {
	o.t.Helper()
	o.current.kill()
	o.startOthers(found)
	o.expectNoLeader(o.stale, o.restored)
}

// returnCurrent starts current, and checks that all nodes get the change.
func (o *outage) returnCurrent() {
	o.t.Helper()
	o.current = o.start(o.current.config.Name, nil)
	o.expectChange(o.stale, o.current, o.restored)
}

func TestRestoredVote_WaitsForTheNodeThatKnowsBetter(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		for leads := range 3 {
			t.Run(fmt.Sprint("snapshot ", snapshot, ", leader ", leads), func(t *testing.T) {
				inMemory(t, func(t *testing.T, w *testCluster) {
					o := beforeAChange(w, leads)
					if snapshot { // the mark is then no longer in the log's unapplied part
						takeSnapshots(t, o.stale, o.current)
					}
					o.stale.kill()
					o.changeAndKillRestored(o.current)
					o.waitWithoutCurrent(oldPosition)
					o.returnCurrent()
				})
			})
		}
	}
}

func TestRestoredVote_WaitsForANodeThatIsCutOff(t *testing.T) {
	afterAChange(t, func(_ *testing.T, o *outage) {
		o.cut(o.current.config.Name)
		o.startOthers(oldPosition)
		o.expectNoLeader(o.stale, o.restored)
		o.network.Mend()
		o.expectChange(o.stale, o.current, o.restored)
	})
}

// A start that has waited has written to the disk, and must not make the copy look current.
func TestRestoredVote_WaitsAfterAnotherStart(t *testing.T) {
	afterAChange(t, func(_ *testing.T, o *outage) {
		o.waitWithoutCurrent(oldPosition)
		o.restored, _ = o.restart(o.restored, currentPosition)
		o.expectNoLeader(o.stale, o.restored)
		o.returnCurrent()
	})
}

// The node that knows better answers, and then fails. The stale one must still not win.
func TestRestoredVote_GoesOnlyToTheFurthestLog(t *testing.T) {
	afterAChange(t, func(_ *testing.T, o *outage) {
		o.waitWithoutCurrent(oldPosition)
		o.stale.kill()
		o.current = o.start(o.current.config.Name, nil)
		o.until("all have answered", func() bool { return o.restored.survey.furthest.Load() != nil })
		o.current.kill()
		o.stale = o.start(o.stale.config.Name, nil)
		o.expectNoLeader(o.stale, o.restored)
		o.returnCurrent()
	})
}

// Two of three nodes are restored, so the third needs one of their votes.
func TestRestoredVote_CountsOnceAllHaveAnswered(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, c := w.three()
		backupOfB, backupOfC := b.fs.Kill(), c.fs.Kill()
		b, c = w.grow(b, 100), w.grow(c, 100)
		a.propose(t, "lost")
		for _, n := range []*testNode{a, b, c} {
			n.kill()
		}
		a = w.start("a", nil)
		b, _ = w.restore(b, backupOfB, 0)
		w.expectNoLeader(a, b)
		c, _ = w.restore(c, backupOfC, 0)
		w.expectChange(a, b, c)
	})
}

func TestRestoredVote_ForceBootEndsTheWait(t *testing.T) {
	afterAChange(t, func(t *testing.T, o *outage) {
		o.waitWithoutCurrent(oldPosition)
		o.stale.kill()
		if err := ForceBoot(o.stale.fs, o.stale.config.Dir); err != nil {
			t.Fatal(err)
		}
		o.stale = o.start(o.stale.config.Name, nil)
		o.ready(o.stale, o.restored)
		o.startCurrent()
		o.expectFork()
	})
}

func TestRestoredVote_CountsAfterTheNodeHasCaughtUp(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		o := beforeAChange(w, 1)
		o.restored.kill()
		o.startFromBackup(oldPosition)
		w.ready(o.restored)
		o.current.kill()
		o.stale.propose(t, "with the restored node's vote")
	})
}

// A power cut can cost the end of the caller's files, but nothing of the Raft log.
func TestRestoredVote_CountsIfTheRaftLogIsIntact(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		o := beforeAChange(w, 1)
		o.restored.kill()
		o.current.propose(t, "without it")
		takeSnapshots(t, o.stale, o.current)
		o.current.kill()
		o.stale.kill()
		o.backup = o.restored.fs
		o.startOthers(oldPosition)
		w.ready(o.stale, o.restored)
	})
}

// A leader's uncommitted entry is replaced, and the restore meanwhile is no reason to set anything aside.
func TestRestoredVote_UncommittedEntryIsNoFork(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		o := beforeAChange(w, 1)
		o.leaveUncommitted(o.current)
		o.stale.propose(t, "without it")
		o.restored.kill()
		o.startFromBackup(oldPosition)
		o.current = w.start(o.current.config.Name, nil)
		w.ready(o.restored, o.current)
		w.same(o.stale, o.current, o.restored)
	})
}

// The two nodes that know better are down, and two others were down before.
func TestRestoredVote_FiveVoters(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		var nodes []*testNode
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			nodes = append(nodes, w.start(name, expect(5)))
		}
		w.ready(nodes...)
		backup := nodes[2].fs.Kill()
		restored := w.grow(nodes[2], 100)
		nodes[3].kill()
		nodes[4].kill()
		restored.propose(t, "lost")
		for _, n := range []*testNode{nodes[0], nodes[1], restored} {
			n.kill()
		}
		restored, _ = w.restore(restored, backup, 0)
		d, e := w.start("d", nil), w.start("e", nil)
		w.expectNoLeader(restored, d, e)
		w.expectChange(w.start("a", nil), restored, d, e)
	})
}

// The node that knows better has joined since the copy was taken.
func TestRestoredVote_WaitsForALaterVoter(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, c := w.three()
		backup := c.fs.Kill()
		d, e := w.start("d", expect(3)), w.start("e", expect(3))
		w.ready(d, e)
		w.until("five voters", func() bool { return len(a.voters()) == 5 && len(b.voters()) == 5 })
		c = w.grow(c, 100)
		a.kill()
		b.kill()
		d.propose(t, "lost")
		for _, n := range []*testNode{c, d, e} {
			n.kill()
		}
		a, b = w.start("a", nil), w.start("b", nil)
		c, _ = w.restore(c, backup, 0)
		w.expectNoLeader(a, b, c)
		w.expectChange(a, b, c, w.start("d", nil))
	})
}

// The position looks current, but the node has been restarted since the copy.
func TestRestoredVote_WaitsIfTheCopyMissesAProcess(t *testing.T) {
	inMemory(t, func(_ *testing.T, w *testCluster) {
		o := beforeAChange(w, 1)
		o.restored, _ = w.restart(o.restored, currentPosition)
		w.ready(o.restored)
		w.same(o.stale, o.restored)
		o.stale.kill()
		o.changeAndKillRestored(o.current)
		o.waitWithoutCurrent(currentPosition)
		o.returnCurrent()
	})
}
