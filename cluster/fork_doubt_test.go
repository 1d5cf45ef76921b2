package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/disk"
)

// outage is a cluster in which stale has failed, and the two others have just committed a change.
type outage struct {
	*testCluster
	stale, current, restored *testNode
	backup                   *disk.MemoryFS // of restored, from before its last mark
}

const positionOfBackup = 1

// afterAChange runs f once for each role that the Raft leader can have.
func afterAChange(t *testing.T, f func(t *testing.T, o *outage)) {
	for leads, role := range []string{"stale", "current", "restored"} {
		t.Run(role+" leads", func(t *testing.T) {
			inMemory(t, func(t *testing.T, w *testCluster) {
				o := beforeAChange(w, leads)
				o.stale.kill()
				o.changeAndKillRestored(o.current)
				f(t, o)
			})
		})
	}
}

// beforeAChange starts a cluster. leads is the position of the Raft leader among stale, current and restored.
func beforeAChange(w *testCluster, leads int) *outage {
	durable := map[string]*ownData{"a": {}, "b": {}, "c": {}}
	w.adjust = func(c *Config) {
		mayFork(c)
		c.Durable, c.Restored = durable[c.Name].durable.Load, func() {}
	}
	a, b, c := w.three()
	shortLogs(a, b, c)
	leader := w.leader(a, b, c)
	nodes := slices.Insert(others(leader, a, b, c), leads, leader)
	o := &outage{testCluster: w, stale: nodes[0], current: nodes[1], restored: nodes[2]}
	o.backup = o.restored.fs.Kill()
	durable[o.restored.config.Name].durable.Store(positionOfBackup + 1)
	pass(2 * markInterval)
	return o
}

// changeAndKillRestored kills restored as soon as the given node has applied a change of restored.
func (o *outage) changeAndKillRestored(on *testNode) {
	o.restored.propose(o.t, "lost")
	o.until("the change", func() bool { return slices.Contains(on.recorder.lines(), "lost") })
	o.restored.kill()
}

// startOthers starts stale, and restored from its backup.
func (o *outage) startOthers() {
	o.stale = o.start(o.stale.config.Name, nil)
	o.startFromBackup()
}

// startFromBackup starts restored, which is down, from its backup.
func (o *outage) startFromBackup() {
	o.restored.fs = o.backup
	o.restored = o.start(o.restored.config.Name, func(c *Config) { c.Found = positionOfBackup })
}

// startOthersUnregistered is startOthers, but restored does not register. The function kills it.
func (o *outage) startOthersUnregistered() (kill func()) {
	adjust, killed := o.adjust, make(chan struct{})
	o.adjust = func(c *Config) {
		adjust(c)
		if c.Name == o.restored.config.Name {
			c.Register = func(uint64) []byte {
				<-killed
				return nil
			}
		}
	}
	o.startOthers()
	o.adjust = adjust
	o.ready(o.stale)
	return func() {
		o.restored.cancel()
		close(killed)
		o.restored.kill()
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
}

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

func TestDoubt_NodeCrashesRightAfterALostChange(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot ", snapshot), func(t *testing.T) {
			afterAChange(t, func(_ *testing.T, o *outage) {
				o.current.kill()
				o.startOthers()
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

func TestDoubt_NodeIsCutOffRightAfterALostChange(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot ", snapshot), func(t *testing.T) {
			afterAChange(t, func(_ *testing.T, o *outage) {
				o.cut(o.current.config.Name)
				o.startOthers()
				o.ready(o.stale, o.restored)
				if snapshot {
					o.outrunLog()
				}
				o.network.Mend()
				o.expectFork()
			})
		})
	}
}

// The node may have stored messages as a mirror, which their leader has confirmed after the change.
func TestDoubt_RunningNodeHasNotLearnedOfTheCommit(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		o := beforeAChange(w, 2)
		o.restored.commits.mu.Lock()
		o.restored.commits.sending[raft.ServerID(o.current.config.ID)] = true
		o.restored.commits.mu.Unlock()
		o.stale.kill()
		o.changeAndKillRestored(o.restored)
		if slices.Contains(o.current.recorder.lines(), "lost") {
			t.Fatal("the node has applied the change")
		}
		w.cut(o.current.config.Name)
		o.startOthers()
		w.ready(o.stale, o.restored)
		w.network.Mend()
		w.until("the node has forked", func() bool { return o.current.suspectsFork() })
		lines := slices.DeleteFunc(o.current.recorder.lines(), func(line string) bool { return line != "here: "+o.restored.config.Name })
		if len(lines) != 1 {
			t.Errorf("the machine has got the restored node's registration: %q", lines)
		}
		o.expectFork()
	})
}

// Both branches have a leader in the same term. A later leader sends only what follows, and Raft would append that.
func TestDoubt_OtherEntriesOfTheSameTerm(t *testing.T) {
	afterAChange(t, func(_ *testing.T, o *outage) {
		o.current.kill()
		o.startOthers()
		o.ready(o.stale, o.restored)
		pass(5 * time.Second)
		o.stale.kill()
		o.stale = o.start(o.stale.config.Name, nil)
		o.ready(o.stale)
		o.startCurrent()
		o.expectFork()
	})
}

func TestDoubt_OutlastsAStartThatHasNotRegistered(t *testing.T) {
	afterAChange(t, func(_ *testing.T, o *outage) {
		o.current.kill()
		killRestored := o.startOthersUnregistered()
		killRestored()
		o.restored = o.start(o.restored.config.Name, func(c *Config) { c.Found = positionOfBackup })
		o.ready(o.restored)
		o.startCurrent()
	})
}

// A copy of a witness or an idle node may pass for current.
func TestDoubt_LostFenceNeedsNoSignOfARestore(t *testing.T) {
	inMemory(t, func(_ *testing.T, w *testCluster) {
		o := beforeAChange(w, 2)
		o.backup = o.restored.fs.Kill()
		o.stale.kill()
		w.until("the fence", func() bool { return !w.member(o.current, o.stale.config.Name).Present })
		o.restored.kill()
		o.current.kill()
		o.restored.fs = o.backup
		o.stale = w.start(o.stale.config.Name, nil)
		o.restored = w.start(o.restored.config.Name, func(c *Config) { c.Found = positionOfBackup + 1 })
		w.ready(o.stale, o.restored)
		o.startCurrent()
	})
}

// The returning node wins an election with its higher term. The two others must keep their branch.
func TestDoubt_LostBranchHasTheHigherTerm(t *testing.T) {
	for range 4 {
		inMemory(t, func(t *testing.T, w *testCluster) {
			o := beforeAChange(w, 0)
			o.stale.kill()
			if err := w.leader(o.current, o.restored).consensus().LeadershipTransfer().Error(); err != nil {
				t.Fatal(err)
			}
			o.changeAndKillRestored(o.current)
			o.current.kill()
			o.startOthers()
			w.ready(o.stale, o.restored)
			for i := range 5 {
				o.stale.propose(t, "kept %d", i)
			}
			o.startCurrent()
			o.expectFork()
		})
	}
}

// The start applies the registration of the removed node again.
func TestDoubt_NoneAfterARestoredNodeWasRemoved(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		o := beforeAChange(w, 1)
		o.restored.kill()
		o.startFromBackup()
		w.ready(o.restored)
		w.adjust = nil
		d := w.start("d", expect(3))
		w.ready(d)
		o.restored.kill()
		w.until("the removal", func() bool { return o.current.Forget(t.Context(), o.restored.config.ID) == nil })
		pass(time.Minute)
		leader := w.leader(o.stale, o.current, d)
		leader.propose(t, "one")
		leader.propose(t, "two")
		o.leaveUncommitted(leader)
		others(leader, o.stale, o.current, d)[0].propose(t, "without it")
		w.ready(w.start(leader.config.Name, nil))
	})
}

// A node that only suspects a fork is needed for the majority.
func TestDoubt_KeepsTheVote(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		o := beforeAChange(w, 1)
		o.stale.kill()
		o.changeAndKillRestored(o.current)
		o.current.kill()
		o.startOthers()
		w.ready(o.stale, o.restored)
		o.stale.kill()
		o.startCurrent()
		o.current = w.restartForked(o.current)
		o.current.propose(t, "after")
		o.current.kill()
		w.ready(w.start(o.current.config.Name, func(c *Config) { c.Forked = func() { t.Error("the data is set aside twice") } }))
	})
}

func TestDoubt_OutlastsRestartsOfTheRestoredNode(t *testing.T) {
	afterAChange(t, func(_ *testing.T, o *outage) {
		o.current.kill()
		o.startOthers()
		o.ready(o.stale, o.restored)
		o.restored.kill()
		o.restored = o.start(o.restored.config.Name, func(c *Config) { c.Found = positionOfBackup + 1 })
		o.ready(o.restored)
		o.outrunLog()
		o.startCurrent()
	})
}

func TestDoubt_RestoredNodeHasVotedButNotRegistered(t *testing.T) {
	afterAChange(t, func(_ *testing.T, o *outage) {
		o.current.kill()
		defer o.startOthersUnregistered()()
		o.startCurrent()
	})
}

// leaveUncommitted kills the leader n, with an entry that no other node has.
func (o *outage) leaveUncommitted(n *testNode) {
	o.cut(n.config.Name)
	ctx, cancel := context.WithTimeout(o.t.Context(), 300*time.Millisecond)
	defer cancel()
	if _, err := n.Propose(ctx, []byte("never committed")); !errors.Is(err, ErrUnknown) {
		o.t.Fatal(err)
	}
	n.kill()
	o.network.Mend()
}

func TestDoubt_NoneIfTheClusterWentOnBeforeTheRestore(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		inMemory(t, func(t *testing.T, w *testCluster) {
			o := beforeAChange(w, 1)
			o.leaveUncommitted(o.current)
			w.until("the fence", func() bool { return !w.member(o.stale, o.current.config.Name).Present })
			o.stale.propose(t, "without it")
			o.restored.kill()
			o.startFromBackup()
			w.ready(o.restored)
			if snapshot {
				o.outrunLog()
			}
			w.ready(w.start(o.current.config.Name, nil))
		})
	}
}

// A power cut can cost the end of the caller's files, but nothing of the Raft log.
func TestDoubt_NoneIfTheRaftLogIsIntact(t *testing.T) {
	inMemory(t, func(_ *testing.T, w *testCluster) {
		o := beforeAChange(w, 1)
		o.leaveUncommitted(o.current)
		o.stale.kill()
		o.restored.kill()
		o.restored = w.start(o.restored.config.Name, func(c *Config) { c.Found = positionOfBackup })
		pass(5 * time.Second) // without a majority
		o.restored.kill()
		o.backup = o.restored.fs
		o.startOthers()
		w.ready(o.stale, o.restored)
		w.ready(w.start(o.current.config.Name, nil))
	})
}

// A node that is part of the new majority loses nothing, and neither does one that returns later.
func TestDoubt_NoneIfTheChangeSurvives(t *testing.T) {
	afterAChange(t, func(t *testing.T, o *outage) {
		o.current.kill()
		o.startFromBackup()
		o.current = o.start(o.current.config.Name, nil)
		o.ready(o.current, o.restored)
		o.current.propose(t, "after")
		o.stale = o.start(o.stale.config.Name, nil)
		o.ready(o.stale)
		o.same(o.stale, o.current, o.restored)
	})
}

// A restore that the node has seen does not count when it needs a snapshot later.
func TestDoubt_NoneAfterAnEarlierRestore(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		b, data := w.restart(w.grow(b, 100), 99)
		w.ready(b)
		if !data.restored.Load() {
			t.Fatal("the restored disk was not detected")
		}
		a.propose(t, "after")
		c.kill()
		o := &outage{testCluster: w, stale: a, current: c, restored: b}
		o.outrunLog()
		c = w.start("c", nil)
		w.ready(c)
		if doubt := c.doubt(); doubt.index != 0 {
			t.Errorf("the doubt stays: %v", doubt)
		}
	})
}
