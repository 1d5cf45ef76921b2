package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/disk"
)

// raftLog keeps what Raft must not forget: entries, the term and the vote. It implements
// raft.LogStore and raft.StableStore. An append is durable when it returns and costs one sync.
//
// Files are numbered and only appended to. A further record says which entries are taken
// back; a file is removed when no entry of it is left. Each file begins with all that is
// remembered beside entries, so that none needs an earlier one.
type raftLog struct {
	fs       disk.FS
	dir      string
	fileSize int64
	fatal    func(error) // called when the disk cannot be trusted or takes longer than limit
	limit    time.Duration

	size atomic.Int64 // bytes of all files

	writing sync.Mutex // held by whoever appends; taken before mu
	buf     []byte     // the batch that is written; guarded by writing
	next    *raftFile  // made ahead; guarded by writing
	refused time.Time  // when there was last no space for one; guarded by writing
	pending []byte     // the term of a vote that Set will complete; guarded by writing
	needed  uint64     // entries behind this index stay: the snapshot there needs them; guarded by writing

	mu     sync.RWMutex
	files  []*raftFile       // by number; the last one is appended to
	places []place           // of the entries, without gaps
	first  uint64            // index of the first entry, or of the next one if there is none
	stable map[string][]byte // what Set was given
}

// raftFile is a file of the log.
type raftFile struct {
	number uint32
	name   string
	f      disk.File
	end    int64 // behind the last batch
	size   int64 // of the file
	dirty  bool  // something that failed may lie behind end
}

// place is where the record of an entry lies.
type place struct {
	file *raftFile
	off  uint32
	size uint32
}

// errDamaged is wrapped by what openRaftLog fails with when bytes that were on the disk have
// changed. A node that forgot what it has answered for must not vote again.
var errDamaged = errors.New("the cluster's log is damaged")

// reading is an error of reading a file when the node starts. Bytes that the disk does not give, because a
// sector is bad, are damage too.
func reading(err error) error {
	if errors.Is(err, syscall.EIO) {
		return errors.Join(errDamaged, err)
	}
	return err
}

// errNotFound is what Raft takes for "there is none".
var errNotFound = errors.New("not found")

// nextIndex is the index of the next entry. REQUIRES writing or mu.
func (l *raftLog) nextIndex() uint64 { return l.first + uint64(len(l.places)) }

// FirstIndex is raft.LogStore.FirstIndex.
func (l *raftLog) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.places) == 0 {
		return 0, nil
	}
	return l.first, nil
}

// LastIndex is raft.LogStore.LastIndex.
func (l *raftLog) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.places) == 0 {
		return 0, nil
	}
	return l.nextIndex() - 1, nil
}

// IsMonotonic is raft.MonotonicLogStore.IsMonotonic: entries follow each other without gaps.
func (l *raftLog) IsMonotonic() bool { return true }

// GetLog is raft.LogStore.GetLog.
func (l *raftLog) GetLog(index uint64, log *raft.Log) error {
	l.mu.RLock()
	defer l.mu.RUnlock() // held while reading, so that the file stays open
	if index < l.first || index >= l.first+uint64(len(l.places)) {
		return raft.ErrLogNotFound
	}
	p := l.places[index-l.first]
	b := make([]byte, p.size)
	if _, err := p.file.f.ReadAt(b, int64(p.off)); err != nil {
		return fmt.Errorf("entry %d in %s: %w", index, p.file.name, err)
	}
	kind, body, _ := cutRecord(b)
	if kind != recordEntry || !readEntry(body, log) || log.Index != index {
		return fmt.Errorf("entry %d in %s: %w", index, p.file.name, errDamaged)
	}
	return nil
}

// StoreLog is raft.LogStore.StoreLog.
func (l *raftLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs is raft.LogStore.StoreLogs.
func (l *raftLog) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	// Raft's own entries may use the reserve: it could not lead otherwise.
	urgent := !slices.ContainsFunc(logs, func(log *raft.Log) bool { return log.Type == raft.LogCommand })
	return l.append(urgent, func(b []byte) ([]byte, error) {
		if next := l.nextIndex(); logs[0].Index < next {
			return nil, fmt.Errorf("BUG: entry %d where %d is next", logs[0].Index, next)
		}
		for _, log := range logs {
			b = appendEntry(b, log)
		}
		return b, nil
	})
}

// need keeps the entries behind index from being deleted. Those before may be.
func (l *raftLog) need(index uint64) {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.needed = index
}

// covers tells whether all entries behind an index up to another one are there.
func (l *raftLog) covers(behind, upTo uint64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.first <= behind+1 && l.nextIndex() > upTo
}

// DeleteRange is raft.LogStore.DeleteRange. Raft takes entries from one of the ends.
func (l *raftLog) DeleteRange(from, to uint64) error {
	return l.append(true, func(b []byte) ([]byte, error) {
		switch next := l.nextIndex(); {
		case from <= l.first:
			return appendIndex(b, recordFirst, min(to+1, next, l.needed+1)), nil
		case to+1 >= next:
			return appendIndex(b, recordCut, from), nil
		}
		return nil, fmt.Errorf("BUG: entries %d to %d are in the middle", from, to)
	})
}

// Keys of Raft's. Those of a vote are written together.
const (
	keyTerm     = "CurrentTerm"
	keyVoteTerm = "LastVoteTerm"
	keyVoteFor  = "LastVoteCand"
)

// Set is raft.StableStore.Set. Raft panics if it fails; so the node is ended in its own way,
// which cuts it off from the others before anything can go by what is not on the disk.
func (l *raftLog) Set(key, value []byte) error {
	err := l.remember(string(key), value)
	if err != nil {
		l.fatal(fmt.Errorf("%s cannot be written to the cluster's log: %w", key, err))
	}
	return nil
}

// remember is Set for others than Raft.
func (l *raftLog) remember(key string, value []byte) error {
	return l.append(true, func(b []byte) ([]byte, error) {
		if key == keyVoteFor && l.pending != nil {
			b = appendSet(b, keyVoteTerm, l.pending)
		}
		return appendSet(b, key, value), nil
	})
}

// SetUint64 is raft.StableStore.SetUint64. A vote is set in two steps, the term and then for
// whom. A crash between them would leave the candidate of an earlier vote with the new term,
// and Raft would grant that one the vote again without looking at its log. So the first step
// waits for the second; nothing is answered between them.
func (l *raftLog) SetUint64(key []byte, value uint64) error {
	b := binary.LittleEndian.AppendUint64(nil, value)
	if string(key) == keyVoteTerm {
		l.writing.Lock()
		defer l.writing.Unlock()
		l.pending = b
		return nil
	}
	return l.Set(key, b)
}

// Get is raft.StableStore.Get.
func (l *raftLog) Get(key []byte) ([]byte, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if value, ok := l.stable[string(key)]; ok {
		return value, nil
	}
	return nil, errNotFound
}

// has reports whether something is remembered under a key.
func (l *raftLog) has(key string) bool {
	_, err := l.Get([]byte(key))
	return err == nil
}

// GetUint64 is raft.StableStore.GetUint64.
func (l *raftLog) GetUint64(key []byte) (uint64, error) {
	b, err := l.Get(key)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, fmt.Errorf("%s: %w", key, errDamaged)
	}
	return binary.LittleEndian.Uint64(b), nil
}

// kept is how many bytes of entries the log should have at least.
func (l *raftLog) kept() int64 {
	l.writing.Lock()
	defer l.writing.Unlock()
	return 8 * l.fileSize
}

// bytes returns how many bytes the records of the entries behind index take.
func (l *raftLog) octets(index uint64) int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	sum := int64(0)
	for i := max(index+1, l.first); i < l.first+uint64(len(l.places)); i++ {
		sum += int64(l.places[i-l.first].size)
	}
	return sum
}

// newest returns how many of the last entries take so many bytes.
func (l *raftLog) newest(octets int64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := 0
	for n < len(l.places) && octets > 0 {
		n++
		octets -= int64(l.places[len(l.places)-n].size)
	}
	return uint64(n)
}

// Close gives the files back.
func (l *raftLog) Close() error {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	var err error
	for _, f := range l.files {
		err = errors.Join(err, f.f.Close())
	}
	if l.next != nil {
		err = errors.Join(err, l.next.f.Close(), l.fs.Remove(l.next.name))
	}
	l.files, l.places, l.next = nil, nil, nil
	return err
}
