package cluster

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// raftStore is the Raft log as the library sees it: it continues the latest snapshot without a gap.
//
// It is no raft.MonotonicLogStore. The library empties such a store whenever it installs a snapshot, also of the
// later entries that this node has acknowledged, and then goes on as if it had them.
//
// The library also goes on after a failed write or restore as if the log had not changed. So entries are dropped only
// when their replacement is in place: new entries in the same batch, or a snapshot in the machine.
type raftStore struct {
	*raftLog
	snapshot atomic.Pointer[raft.SnapshotMeta] // the latest that the log continues

	cut uint64 // where the next StoreLogs replaces the log, or 0; only Raft's main goroutine uses it
	// reverted is a configuration entry that the library has undone for a cut that is not written, or nil.
	reverted atomic.Pointer[raft.Log]
}

// newRaftStore joins a log and its snapshots.
func newRaftStore(l *raftLog, all *snapshots) (*raftStore, error) {
	s := &raftStore{raftLog: l}
	s.snapshot.Store(&raft.SnapshotMeta{})
	all.saved = s.snapshotSaved
	list, err := all.List()
	if err != nil || len(list) == 0 {
		return s, err
	}
	return s, s.continueFrom(list[0]) // a crash may have come between the snapshot and this
}

// snapshotSaved takes note of a new snapshot whose last entry is in the log. Any other waits for storeFSM.Restore.
func (s *raftStore) snapshotSaved(snapshot *raft.SnapshotMeta) error {
	var last raft.Log
	err := s.raftLog.GetLog(snapshot.Index, &last)
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		return nil
	case err != nil || last.Term != snapshot.Term:
		return err
	}
	return s.continueFrom(snapshot)
}

// continueFrom takes note of a snapshot. Unless the log has its last entry, the entries up to there may be those of
// a deposed leader, and are dropped. Raft replaces the later ones itself.
func (s *raftStore) continueFrom(snapshot *raft.SnapshotMeta) error {
	if snapshot.Index < s.snapshot.Load().Index {
		return nil
	}
	s.snapshot.Store(snapshot)
	var last raft.Log
	err := s.raftLog.GetLog(snapshot.Index, &last)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	first, _ := s.FirstIndex()
	if first == 0 || first > snapshot.Index || err == nil && last.Term == snapshot.Term {
		return nil
	}
	return s.append(true, func(b []byte) ([]byte, error) { return appendIndex(b, recordFirst, snapshot.Index+1), nil })
}

// GetLog implements raft.LogStore. Of the snapshot's last entry, Raft needs only the term, to match the next one.
func (s *raftStore) GetLog(index uint64, log *raft.Log) error {
	err := s.raftLog.GetLog(index, log)
	switch snapshot := s.snapshot.Load(); {
	case err == nil:
	case !errors.Is(err, raft.ErrLogNotFound): // the library would panic
		s.fatal(fmt.Errorf("the Raft log cannot be read: %w", err))
	case index == snapshot.Index && index > 1: // a leader would send the first entry, which needs no predecessor
		*log = raft.Log{Index: index, Term: snapshot.Term, Type: raft.LogNoop}
		return nil
	}
	return err
}

// contains reports whether an entry is in the log, or is the last of the snapshot.
func (s *raftStore) contains(index, term uint64) bool {
	var entry raft.Log
	snapshot := s.snapshot.Load()
	return snapshot.Index == index && snapshot.Term == term || s.raftLog.GetLog(index, &entry) == nil && entry.Term == term
}

// DeleteRange implements raft.LogStore. A range behind the snapshot is about to be replaced, even if it is the whole log,
// and is left to that call of StoreLogs.
func (s *raftStore) DeleteRange(from, to uint64) error {
	if from <= s.snapshot.Load().Index {
		return s.raftLog.DeleteRange(from, to)
	}
	for index := from; index <= to; index++ {
		entry := new(raft.Log)
		err := s.GetLog(index, entry)
		if err != nil {
			return err
		}
		if entry.Type == raft.LogConfiguration {
			s.reverted.Store(entry)
		}
	}
	s.cut = from
	return nil
}

// StoreLog implements raft.LogStore.
func (s *raftStore) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (s *raftStore) StoreLogs(logs []*raft.Log) error {
	replace := len(logs) > 0 && logs[0].Index == s.cut
	s.cut = 0
	err := s.store(logs, replace)
	if err != nil || !replace {
		return err
	}
	reverted := s.reverted.Load()
	if reverted != nil && reverted.Index >= logs[0].Index {
		s.reverted.Store(nil)
	}
	return nil
}

var errReverted = errors.New("a change of members was committed after a failed write had undone it here: start this node again")

// storeFSM is the fsm as the library sees it. It keeps a raftStore in step with the machine.
type storeFSM struct {
	*fsm
	store *raftStore
}

// Restore implements raft.FSM. Once the machine has the snapshot, the log must follow, or the node ends.
func (f storeFSM) Restore(state io.ReadCloser) error {
	snapshot := state.(raft.ReadCloserWrapper).WrappedReadCloser().(snapshotReader).meta
	err := f.restoreSnapshot(state, snapshot.Term)
	if err != nil {
		return err
	}
	err = f.store.continueFrom(snapshot)
	if err != nil {
		f.store.fatal(fmt.Errorf("the Raft log cannot continue from a snapshot: %w", err))
	}
	return err
}

// StoreConfiguration implements raft.ConfigurationStore. A later leader may commit the reverted entry. The library then
// has the wrong voters, and reads the right ones only when it starts.
func (f storeFSM) StoreConfiguration(index uint64, configuration raft.Configuration) {
	reverted := f.store.reverted.Load()
	if reverted != nil && reverted.Index == index {
		f.store.fatal(errReverted)
	}
	f.fsm.StoreConfiguration(index, configuration)
}
