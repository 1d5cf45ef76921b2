package cluster

import (
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

// The log of a young cluster is short, so a leader that went back through it would soon reach the first snapshot.
func TestTransport_FullFollowerKeepsItsStateAndCatchesUp(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		var full atomic.Pointer[string]
		var snapshots atomic.Int32
		w.adjust = func(c *Config) {
			name := c.Name
			c.FS = &disk.FaultyFS{FS: c.FS, Before: func(op disk.Op) error {
				victim := full.Load()
				if victim == nil || *victim != name {
					return nil
				}
				if op.Kind == disk.OpCreate {
					snapshots.Add(1)
				}
				if op.Kind == disk.OpWrite {
					return syscall.ENOSPC
				}
				return nil
			}}
		}
		a, b, c := w.three()
		leader := w.leader(a, b, c)
		follower := others(leader, a, b, c)[0]
		full.Store(&follower.config.Name)
		leader.propose(t, "while the disk is full")
		pass(20 * time.Second)
		full.Store(nil)
		pass(2 * storeRetry)
		if snapshots.Load() > 0 || !slices.Equal(follower.recorder.lines(), leader.recorder.lines()) {
			t.Errorf("after %d snapshots, the follower has %q", snapshots.Load(), follower.recorder.lines())
		}
	})
}

// A leader of an earlier release sends such a snapshot to a follower whose disk was full.
func TestTransport_OldSnapshotIsNotInstalled(t *testing.T) {
	gray(t, 3, func(t *testing.T, _ *grayCluster, nodes []*testNode) {
		leader, follower := nodes[0], nodes[1]
		taken := leader.consensus().Snapshot()
		err := taken.Error()
		if err != nil {
			t.Fatal(err)
		}
		meta, state, err := taken.Open()
		if err != nil {
			t.Fatal(err)
		}
		defer state.Close()
		leader.propose(t, "after the snapshot")
		want := follower.recorder.lines()
		request := &raft.InstallSnapshotRequest{
			RPCHeader: raftHeader(leader.config.ID), SnapshotVersion: meta.Version, Term: leader.consensus().CurrentTerm(),
			LastLogIndex: meta.Index, LastLogTerm: meta.Term, Size: meta.Size,
			Configuration: raft.EncodeConfiguration(meta.Configuration), ConfigurationIndex: meta.ConfigurationIndex,
		}
		var response raft.InstallSnapshotResponse
		id := follower.config.ID
		err = leader.transport.InstallSnapshot(raft.ServerID(id), raft.ServerAddress(id), request, &response, state)
		if err != nil || !response.Success || !slices.Equal(follower.recorder.lines(), want) {
			t.Errorf("the follower answers %+v, %v, and has %q", response, err, follower.recorder.lines())
		}
	})
}
