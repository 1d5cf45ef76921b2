package cluster

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/disk"
)

// salvaged is what can still be read of a log that was set aside.
type salvaged struct {
	entries   []raft.Log // by index; where the disk has changed the log some are missing
	stable    map[string][]byte
	snapshots *snapshots
	ids       []string // of the snapshots, whole or not, the newest first
}

// readSalvaged reads the files in dir that setAside has given other names.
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

// read takes what is whole in a file of the log.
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

// readFile reads a file. What the disk does not give is zeros.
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
	if _, err = disk.ReadAround(f, b, 0); errors.Is(err, io.EOF) || errors.Is(err, syscall.EIO) {
		err = nil
	}
	return b, err
}

// take takes the whole records that b begins with, and returns how many bytes they have.
func (r *salvaged) take(b []byte) (octets int) {
	for {
		kind, body, size := cutRecord(b[octets:])
		if size == 0 {
			return octets
		}
		octets += size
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

// cut forgets the entries from an index on: others came in their place.
func (r *salvaged) cut(index uint64) {
	i, _ := slices.BinarySearchFunc(r.entries, index, func(e raft.Log, index uint64) int { return cmp.Compare(e.Index, index) })
	r.entries = r.entries[:i]
}

// cluster is the ID of the node's cluster, a new one if it cannot be read any more.
func (r *salvaged) cluster() string {
	if id := r.stable[keyCluster]; len(id) > 0 {
		return string(id)
	}
	return newClusterID()
}

// last is the last entry that the log is known to have had, by its index and term.
func (r *salvaged) last() (last raft.Log) {
	if len(r.ids) > 0 {
		_, _ = fmt.Sscanf(r.ids[0], "%x-%x", &last.Index, &last.Term) // 0 if somebody else has named it
	}
	if n := len(r.entries); n > 0 {
		last.Index, last.Term = max(last.Index, r.entries[n-1].Index), max(last.Term, r.entries[n-1].Term)
	}
	return last
}

// replaySalvaged brings the machine to where the first damage is: the last whole snapshot, and the entries
// behind it that are there without a gap. Where no snapshot is whole nothing can be made of the entries, and
// the machine has what a new cluster begins with. It returns the last entry that there was.
func (n *Node) replaySalvaged(r *salvaged) (last raft.Log, err error) {
	if err := n.snapshots.removeAll(); err != nil { // of an attempt that a crash ended
		return last, err
	}
	last = r.last()
	at, err := n.replayWhole(r)
	if errors.Is(err, errNotFound) {
		n.log.Error("this node goes on with the definitions of a first start: none can be read of its damaged log")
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
		n.log.Warn("this node goes on with what its damaged log had: nothing is known to be lost")
		return last, nil
	}
	attributes := []any{"lost_at_least", last.Index - at.Index}
	if !at.AppendedAt.IsZero() {
		attributes = append(attributes, "last_change", at.AppendedAt.Format(time.RFC3339))
	}
	n.log.Warn("this node goes on with what can be read of its damaged log: definitions that were changed later are lost", attributes...)
	return last, nil
}

// replayWhole brings the machine to where the last whole snapshot was taken, and returns the entry there;
// errNotFound if none is whole.
func (n *Node) replayWhole(r *salvaged) (at raft.Log, err error) {
	for _, id := range r.ids {
		if at, err = n.replaySnapshot(r.snapshots, id); !errors.Is(err, errDamaged) {
			return at, err
		}
	}
	return at, errNotFound
}
