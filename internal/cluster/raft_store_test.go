package cluster

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

func storeEntries(l raft.LogStore, from, to, term uint64) (err error) {
	for index := from; index <= to; index++ {
		err = errors.Join(err, l.StoreLog(&raft.Log{Index: index, Term: term}))
	}
	return err
}

// After a snapshot up to entry 5 of 8, the next leader can match that entry and replace all later ones.
func TestRaftStore_ContinuesASnapshot(t *testing.T) {
	for term, wantFirst := range map[uint64]uint64{1: 1, 2: 6} {
		fs := disk.NewMemoryFS()
		s, err := newRaftStore(testLog(t, fs), &snapshots{fs: fs, dir: testDir, suffix: snapshotSuffix})
		var matched raft.Log
		err = errors.Join(err, storeEntries(s, 1, 8, 1), s.continueFrom(&raft.SnapshotMeta{Index: 5, Term: term}), s.GetLog(5, &matched))
		if last, _ := s.LastIndex(); err != nil || last != 8 || matched.Term != term {
			t.Fatalf("term %d: the log ends at %d, and entry 5 has term %d: %v", term, last, matched.Term, err)
		}
		if err := errors.Join(s.DeleteRange(6, 8), storeEntries(s, 6, 7, 3)); err != nil {
			t.Fatal(err)
		}
		if got := stateOf(t, testLog(t, fs.Kill())); got.first != wantFirst || len(got.entries) != int(8-wantFirst) {
			t.Errorf("term %d: %v", term, got)
		}
	}
}

// The page cache has what a failed sync has not written. The next process must not append behind that.
func TestRaftLog_PowerCutLongAfterAFailedSync(t *testing.T) {
	fs := disk.NewMemoryFS()
	var failure error
	l, err := openRaftLog(&disk.FaultyFS{FS: fs, Before: func(op disk.Op) error {
		if op.Kind == disk.OpSync {
			return failure
		}
		return nil
	}}, testDir, time.Minute, func(error) {})
	if err != nil || storeEntries(l, 1, 1, 1) != nil {
		t.Fatal("the log does not work", err)
	}
	failure = syscall.EIO
	if storeEntries(l, 2, 2, 1) == nil {
		t.Fatal("the sync has not failed")
	}
	fs = fs.Kill()
	l = testLog(t, fs)
	if err := storeEntries(l, l.nextIndex(), 5, 1); err != nil {
		t.Fatal(err)
	}
	if got := stateOf(t, testLog(t, fs.Crash(func(int) int { return 0 }))); len(got.entries) != 5 {
		t.Error(got)
	}
}
