package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

// openLog is how disk.FaultyFS names an open file of the log: as it was created.
const openLog = nextFile

// deposed is a former leader that is cut off, with an entry that was never committed.
type deposed struct {
	*testNode
	rest  []*testNode
	fault atomic.Pointer[func(disk.Op) error] // of its disk
	ended atomic.Bool                         // it has called Config.Fatal
	log   journal
}

// depose lets the others commit some entries of 1 KB each, and elect a leader twice. The first request that matches the
// former leader's log then has more than a no-op.
func depose(t *testing.T, w *testCluster, entries int) *deposed {
	d := new(deposed)
	w.adjust = func(c *Config) {
		if c.Name != "a" {
			return
		}
		c.Log = slog.New(slog.NewTextHandler(&d.log, nil))
		c.Fatal = func(error) { d.ended.Store(true) }
		c.FS = &disk.FaultyFS{FS: c.FS, Before: func(op disk.Op) error {
			fault := d.fault.Load()
			if fault == nil {
				return nil
			}
			return (*fault)(op)
		}}
	}
	a, b, c := w.three()
	d.testNode, d.rest = a, []*testNode{b, c}
	pass(5 * time.Second)
	w.handOver(a, a, b, c)
	w.cut("a")
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, _ = a.Propose(ctx, []byte("never committed"))
	for range entries {
		b.propose(t, "%s", strings.Repeat("x", 1000))
	}
	d.changeLeader(w)
	return d
}

// handOver makes to the leader of nodes.
func (w *testCluster) handOver(to *testNode, nodes ...*testNode) {
	w.until("the leader has changed", func() bool {
		leader, id := w.leader(nodes...), to.config.ID
		if leader != to {
			_ = leader.consensus().LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(id)).Error()
		}
		return leader == to
	})
}

func (d *deposed) changeLeader(w *testCluster) {
	w.handOver(others(w.leader(d.rest...), d.rest...)[0], d.rest...)
}

// returnWith reconnects the node, whose operations of one kind fail on files with a suffix.
func (d *deposed) returnWith(w *testCluster, kind disk.OpKind, suffix string, err error) {
	var struck atomic.Bool
	fault := func(op disk.Op) error {
		if op.Kind != kind || !strings.HasSuffix(op.Name, suffix) {
			return nil
		}
		if suffix == openLog && kind == disk.OpWrite && op.Len < 1000 { // a vote or a cut still fits
			return nil
		}
		struck.Store(true)
		return err
	}
	d.fault.Store(&fault)
	w.network.Mend()
	w.until("the fault strikes", struck.Load)
	pass(5 * time.Second)
}

// recovers ends the fault, and starts the node again if it has ended.
func (d *deposed) recovers(t *testing.T, w *testCluster, mayEnd bool) {
	d.fault.Store(nil)
	if d.ended.Load() && mayEnd {
		d.kill()
		d.ended.Store(false)
		d.testNode = w.start("a", expect(3))
	}
	w.until("the node has caught up", func() bool {
		return d.ended.Load() || slices.Equal(d.recorder.lines(), d.rest[0].recorder.lines())
	})
	if d.ended.Load() {
		t.Fatal("the node has ended")
	}
	d.propose(t, "recovered")
}

func TestRaftErrors_WhileEntriesAreReplaced(t *testing.T) {
	for _, c := range []struct {
		name, suffix string
		kind         disk.OpKind
		err          error
		mayEnd       bool
	}{
		{"write without space", openLog, disk.OpWrite, syscall.ENOSPC, false},
		{"write", openLog, disk.OpWrite, syscall.EIO, true},
		{"sync", openLog, disk.OpSync, syscall.EIO, true},
		{"create", nextFile, disk.OpCreate, syscall.EMFILE, false},
		{"allocate", nextFile, disk.OpAllocate, syscall.ENOSPC, false},
		{"rename", logSuffix, disk.OpRename, syscall.ENOSPC, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inMemory(t, func(t *testing.T, w *testCluster) {
				d := depose(t, w, 1)
				d.rest[0].propose(t, "%s", strings.Repeat("x", raftFileSize)) // needs a new file
				d.changeLeader(w)
				d.returnWith(w, c.kind, c.suffix, c.err)
				d.recovers(t, w, c.mayEnd)
			})
		})
	}
}

// After the failure, the snapshot comes again, or another leader sends entries instead.
func TestRaftErrors_WhileASnapshotIsInstalled(t *testing.T) {
	for _, c := range []struct {
		name, suffix string
		kind         disk.OpKind
	}{
		{"create", unfinished, disk.OpCreate},
		{"write", unfinished, disk.OpWrite},
		{"sync", unfinished, disk.OpSync},
		{"rename", snapshotSuffix, disk.OpRename},
		{"sync of the directory", "", disk.OpSyncDir},
		{"open", snapshotSuffix, disk.OpOpen},
		{"read", snapshotSuffix, disk.OpRead},
	} {
		for _, otherLeader := range []bool{false, true} {
			t.Run(fmt.Sprint(c.name, " ", otherLeader), func(t *testing.T) {
				inMemory(t, func(t *testing.T, w *testCluster) {
					d := depose(t, w, 3)
					w.leader(d.rest...).dropLog(t)
					d.returnWith(w, c.kind, c.suffix, syscall.EIO)
					if otherLeader {
						d.changeLeader(w)
					}
					d.recovers(t, w, false)
				})
			})
		}
	}
}

// dropLog replaces the node's entries with a snapshot.
func (n *testNode) dropLog(t *testing.T) {
	n.propose(t, "before the snapshot")
	r := n.consensus()
	config := r.ReloadableConfig()
	config.TrailingLogs = 0
	n.raftLog.need(r.LastIndex())
	err := errors.Join(r.ReloadConfig(config), r.Snapshot().Error())
	if err != nil {
		t.Fatal(err)
	}
	pass(2 * raftTimeout)
}

func TestRaftErrors_NodeThatStaysBehindSaysSo(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		d := depose(t, w, 1)
		d.returnWith(w, disk.OpWrite, openLog, syscall.ENOSPC)
		w.until("it is logged", func() bool { return d.log.has("lacks changes to definitions") })
		d.recovers(t, w, false)
		w.until("its end is logged", func() bool { return d.log.has("has recovered") })
	})
}

// Raft would send the entries of a failed append again, which the log refuses if it has them.
func TestRaftErrors_FailedRemovalFailsNoAppend(t *testing.T) {
	var failure error = syscall.EIO
	l := testLog(t, &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
		if op.Kind == disk.OpRemove && strings.HasSuffix(op.Name, logSuffix) {
			return failure
		}
		return nil
	}})
	afterSnapshot := &raft.Log{Index: 10, Data: make([]byte, 2*raftFileSize)}
	err := errors.Join(storeEntries(l, 1, 2, 1), l.StoreLog(afterSnapshot))
	if err != nil || len(l.files) < 2 {
		t.Fatalf("%d files: %v", len(l.files), err)
	}
	failure = nil
	err = storeEntries(l, 11, 11, 1)
	if err != nil || l.files[0] != l.places[0].file {
		t.Errorf("the old file stays, or the append fails: %v", err)
	}
}

func TestRaftErrors_RevertedMembersAreCommitted(t *testing.T) {
	for _, written := range []bool{false, true} {
		inMemory(t, func(t *testing.T, w *testCluster) {
			a := w.start("a", nil)
			w.ready(a)
			fs := disk.NewMemoryFS()
			s, err := newRaftStore(testLog(t, fs), &snapshots{fs: fs, dir: testDir, suffix: snapshotSuffix})
			var fatal error
			s.fatal = func(err error) { fatal = err }
			index := a.fsm.index()
			err = errors.Join(err, s.StoreLog(&raft.Log{Index: index, Type: raft.LogConfiguration}), s.DeleteRange(index, index))
			if written {
				err = errors.Join(err, storeEntries(s, index, index, 2))
			}
			storeFSM{a.fsm, s}.StoreConfiguration(index, a.consensus().GetConfiguration().Configuration())
			if err != nil || errors.Is(fatal, errReverted) == written {
				t.Errorf("with the cut written %t, the node ends with %v; %v", written, fatal, err)
			}
		})
	}
}
