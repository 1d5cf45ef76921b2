package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// In these tests the restored copy passes for current, so the history forks.

// expectFork checks that current, which is running, leaves its branch and rejoins.
func (o *outage) expectFork() {
	o.t.Helper()
	o.current = o.restartForked(o.current)
	o.same(o.stale, o.current, o.restored)
}

// startCurrent starts current, and checks that it does not register.
func (o *outage) startCurrent() {
	o.t.Helper()
	o.current = o.start(o.current.config.Name, nil)
	if err := o.current.Registered(o.t.Context()); !errors.Is(err, ErrForked) {
		o.t.Fatalf("the node that knows of the change starts with %v", err)
	}
}

// outrunLog makes the others forget the entries that current lacks.
func (o *outage) outrunLog() {
	shortLogs(o.stale, o.restored)
	for range 2 {
		takeSnapshots(o.t, o.stale, o.restored)
	}
	last, _ := o.current.raftLog.LastIndex()
	for _, n := range []*testNode{o.stale, o.restored} {
		if first, _ := n.raftLog.FirstIndex(); first <= last+1 {
			o.t.Fatalf("the log begins with entry %d, and the missing node needs %d", first, last+1)
		}
	}
	o.stale.kill() // the leader repeats a request that it has made from those entries
	o.restored, _ = o.restart(o.restored, currentPosition)
	o.stale = o.start(o.stale.config.Name, nil)
	o.ready(o.stale, o.restored)
}

// No entry follows the change, and the node has proposed nothing since.
func TestFork_NodeCrashesAfterALostChange(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot ", snapshot), func(t *testing.T) {
			afterAChange(t, func(_ *testing.T, o *outage) {
				pass(2 * progressDelay)
				o.current.kill()
				o.startOthers(currentPosition)
				o.ready(o.stale, o.restored)
				if snapshot {
					o.outrunLog()
				}
				o.startCurrent()
				o.expectFork()
			})
		})
	}
}

// The node's last entry was never committed, so a snapshot without it is no sign of a fork.
func TestFork_NoneIfASnapshotReplacesAnUncommittedEntry(t *testing.T) {
	inMemory(t, func(_ *testing.T, w *testCluster) {
		o := beforeAChange(w, 1)
		o.leaveUncommitted(o.current)
		o.outrunLog()
		w.ready(w.start(o.current.config.Name, nil))
	})
}

func TestFork_NodeIsCutOffRightAfterALostChange(t *testing.T) {
	afterAChange(t, func(_ *testing.T, o *outage) {
		o.cut(o.current.config.Name)
		o.startOthers(currentPosition)
		o.ready(o.stale, o.restored)
		o.network.Mend()
		o.expectFork()
	})
}

// Both branches have a leader in the same term. A later leader sends only what follows, and Raft would append that.
func TestFork_OtherEntriesOfTheSameTerm(t *testing.T) {
	afterAChange(t, func(_ *testing.T, o *outage) {
		pass(2 * progressDelay)
		o.current.kill()
		o.startOthers(currentPosition)
		o.ready(o.stale, o.restored)
		pass(5 * time.Second)
		o.stale.kill()
		o.stale = o.start(o.stale.config.Name, nil)
		o.ready(o.stale)
		o.startCurrent()
		o.expectFork()
	})
}

func TestFork_NodeCrashesRightAfterALostFence(t *testing.T) {
	inMemory(t, func(_ *testing.T, w *testCluster) {
		o := beforeAChange(w, 2)
		o.backup = o.restored.fs.Kill()
		o.stale.kill()
		w.until("the fence", func() bool { return !w.member(o.current, o.stale.config.Name).Present })
		o.restored.kill()
		pass(2 * progressDelay)
		o.current.kill()
		o.startOthers(currentPosition)
		w.ready(o.stale, o.restored)
		o.startCurrent()
	})
}

// The returning node wins an election with its higher term. The two others must keep their branch.
func TestFork_LostBranchHasTheHigherTerm(t *testing.T) {
	for range 4 {
		inMemory(t, func(t *testing.T, w *testCluster) {
			o := beforeAChange(w, 0)
			o.stale.kill()
			if err := w.leader(o.current, o.restored).consensus().LeadershipTransfer().Error(); err != nil {
				t.Fatal(err)
			}
			o.changeAndKillRestored(o.current)
			pass(2 * progressDelay)
			o.current.kill()
			o.startOthers(currentPosition)
			w.ready(o.stale, o.restored)
			for i := range 5 {
				o.stale.propose(t, "kept %d", i)
			}
			o.startCurrent()
			o.expectFork()
		})
	}
}
