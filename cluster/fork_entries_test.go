package cluster

import (
	"errors"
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
		o.current.storeProgress()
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
			o.current.storeProgress()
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
