package cluster

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
)

// outage is a cluster in which stale has failed, and the two others have just committed a change.
type outage struct {
	*testCluster
	stale, current, restored *testNode
	backup                   *disk.MemoryFS // of restored, from before its last mark
}

// The durable positions of a backup that the marks reveal, and of one that passes for current.
const (
	oldPosition     = 1
	currentPosition = 2
)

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
	durable[o.restored.config.Name].durable.Store(currentPosition)
	pass(2 * markInterval)
	return o
}

// changeAndKillRestored kills restored as soon as the given node has applied a change of restored.
func (o *outage) changeAndKillRestored(on *testNode) {
	o.restored.propose(o.t, "lost")
	o.until("the change", func() bool { return slices.Contains(on.recorder.lines(), "lost") })
	o.restored.kill()
}

// startOthers starts stale, and restored from its backup with that durable position.
func (o *outage) startOthers(found uint64) {
	o.stale = o.start(o.stale.config.Name, nil)
	o.startFromBackup(found)
}

// startFromBackup starts restored, which is down, from its backup.
func (o *outage) startFromBackup(found uint64) {
	o.restored.fs = o.backup
	o.restored = o.start(o.restored.config.Name, func(c *Config) { c.Found = found })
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
