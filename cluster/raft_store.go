package cluster

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// raftStore is the Raft log as the library sees it: it continues the latest snapshot without a gap.
//
// It is no raft.MonotonicLogStore. The library empties such a store whenever it installs a snapshot, also of the
// later entries that this node has acknowledged, and then goes on as if it had them.
type raftStore struct {
	*raftLog
	snapshot atomic.Pointer[raft.SnapshotMeta] // the latest
}

// newRaftStore joins a log and its snapshots.
func newRaftStore(l *raftLog, all *snapshots) (*raftStore, error) {
	s := &raftStore{raftLog: l}
	s.snapshot.Store(&raft.SnapshotMeta{})
	all.saved = s.continueFrom
	list, err := all.List()
	if err != nil || len(list) == 0 {
		return s, err
	}
	return s, s.continueFrom(list[0]) // a crash may have come between the snapshot and this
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

// DeleteRange implements raft.LogStore. A range behind the snapshot is about to be replaced, even if it is the whole log.
func (s *raftStore) DeleteRange(from, to uint64) error {
	if from <= s.snapshot.Load().Index {
		return s.raftLog.DeleteRange(from, to)
	}
	return s.append(true, func(b []byte) ([]byte, error) { return appendIndex(b, recordCut, from), nil })
}
