package cluster

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

// salvaged holds the readable parts of a Raft log that was set aside.
type salvaged struct {
	entries   []raft.Log // in index order, with gaps where the log is damaged
	stable    map[string][]byte
	snapshots *snapshots
	ids       []string // snapshot IDs, newest first, including damaged ones
}

// readSalvaged reads the files in dir that setAside has renamed.
func readSalvaged(fs disk.FS, dir string) (*salvaged, error) {
	r := &salvaged{stable: map[string][]byte{}, snapshots: &snapshots{fs: fs, dir: dir, suffix: snapshotSuffix + DamagedSuffix}}
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if id, ok := strings.CutSuffix(name, r.snapshots.suffix); ok {
			r.ids = append(r.ids, id)
		}
	}
	slices.SortFunc(r.ids, func(a, b string) int { return strings.Compare(b, a) })
	numbers, err := raftFiles(fs, dir, logSuffix+DamagedSuffix)
	if err != nil {
		return nil, err
	}
	for _, number := range numbers {
		if err := r.read(fs, raftFileName(dir, number)+DamagedSuffix, number); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// read collects the intact records of one log file.
func (r *salvaged) read(fs disk.FS, path string, number uint32) error {
	b, err := readFile(fs, path)
	for at := 0; at < len(b); {
		if _, ok := batchAt(b[at:], number, int64(at)); ok {
			at += batchHeader + r.take(b[at+batchHeader:])
		} else {
			at++
		}
	}
	return err
}

// readFile reads a file, leaving bad blocks as zeros.
func readFile(fs disk.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, size)
	if _, err = disk.ReadAround(f, b, 0); errors.Is(err, io.EOF) {
		err = nil
	}
	return b, err
}

// take collects the intact records at the start of b and returns their total size.
func (r *salvaged) take(b []byte) (bytes int) {
	for {
		kind, body, size := cutRecord(b[bytes:])
		if size == 0 {
			return bytes
		}
		bytes += size
		var entry raft.Log
		switch kind {
		case recordEntry:
			if readEntry(body, &entry) {
				r.cut(entry.Index)
				r.entries = append(r.entries, entry)
			}
		case recordCut:
			if len(body) == 8 {
				r.cut(binary.LittleEndian.Uint64(body))
			}
		case recordSet:
			if key, value, ok := readSet(body); ok {
				r.stable[key] = value
			}
		}
	}
}

// cut discards the entries from index on, which later entries replaced.
func (r *salvaged) cut(index uint64) {
	i, _ := slices.BinarySearchFunc(r.entries, index, func(e raft.Log, index uint64) int { return cmp.Compare(e.Index, index) })
	r.entries = r.entries[:i]
}

// cluster returns the node's cluster ID, or a new one if it is unreadable.
func (r *salvaged) cluster() string {
	if id := r.stable[keyCluster]; len(id) > 0 {
		return string(id)
	}
	return newClusterID()
}

// last returns the index and term of the last entry that the log is known to have had.
func (r *salvaged) last() (last raft.Log) {
	if len(r.ids) > 0 {
		_, _ = fmt.Sscanf(r.ids[0], "%x-%x", &last.Index, &last.Term) // stays 0 if the file has a foreign name
	}
	if n := len(r.entries); n > 0 {
		last.Index, last.Term = max(last.Index, r.entries[n-1].Index), max(last.Term, r.entries[n-1].Term)
	}
	return last
}

// replaySalvaged restores the machine up to the first damage: the last intact snapshot, plus the
// entries that follow it without a gap. Without an intact snapshot the entries are useless, and the
// machine gets the initial state of a new cluster. It returns the last entry that the log had.
func (n *Node) replaySalvaged(r *salvaged) (last raft.Log, err error) {
	if err := n.snapshots.removeAll(); err != nil { // left by an attempt that crashed
		return last, err
	}
	last = r.last()
	at, err := n.replayIntact(r)
	if errors.Is(err, errNotFound) {
		n.log.Error("this node continues with the default definitions: none can be read from its damaged Raft log")
		if err := n.prepareFirst(); err != nil {
			return last, err
		}
		_, err = n.replay()
		return last, err
	}
	if err != nil {
		return last, err
	}
	for i := range r.entries {
		if r.entries[i].Index == at.Index+1 {
			at = r.entries[i]
			n.replayEntry(&at)
		}
	}
	if at.Index == last.Index {
		n.log.Warn("this node continues with the contents of its damaged Raft log: nothing is known to be lost")
		return last, nil
	}
	attributes := []any{"lost_at_least", last.Index - at.Index}
	if !at.AppendedAt.IsZero() {
		attributes = append(attributes, "last_change", at.AppendedAt.Format(time.RFC3339))
	}
	n.log.Warn("this node continues with the readable part of its damaged Raft log: later changes to definitions are lost", attributes...)
	return last, nil
}

// replayIntact restores the last intact snapshot and returns its index and term. It returns
// errNotFound if there is none.
func (n *Node) replayIntact(r *salvaged) (at raft.Log, err error) {
	for _, id := range r.ids {
		if at, err = n.replaySnapshot(r.snapshots, id); !errors.Is(err, errDamaged) {
			return at, err
		}
	}
	return at, errNotFound
}
