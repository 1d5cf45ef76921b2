package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

// raftLog stores Raft's durable state: the entries, the term and the vote. It implements raft.LogStore
// and raft.StableStore. An append costs one sync and is durable when it returns.
//
// The files are numbered and append-only. Deleting entries appends a record, and a file is removed
// when none of its entries remain. Each file starts with all stable values, so no file depends on an
// earlier one.
type raftLog struct {
	syncs timings // of the latest appends

	fs       disk.FS
	dir      string
	fileSize int64
	fatal    func(error) // called when the disk fails or a write takes longer than limit
	limit    time.Duration
	progress func() []byte // if set, returns keyProgress, which is stored along with entries to save a sync

	size atomic.Int64 // total size of the files in bytes

	writing slowLock  // held during an append; taken before mu
	buf     []byte    // the batch being written; guarded by writing
	next    *raftFile // preallocated next file; guarded by writing
	refused time.Time // when preallocation last failed; guarded by writing
	pending []byte    // term of a vote that Set has yet to complete; guarded by writing
	needed  uint64    // entries after this index are kept for the snapshot at it; guarded by writing

	mu     sync.RWMutex
	files  []*raftFile       // in number order; appends go to the last
	places []place           // location of each entry, without gaps
	first  uint64            // index of the first entry, or of the next one if the log is empty
	stable map[string][]byte // the values passed to Set

	cached [cachedEntries]atomic.Pointer[cachedRecord] // by index, modulo the length
}

// raftFile is one file of the Raft log.
type raftFile struct {
	number uint32
	name   string
	f      disk.File
	end    int64 // end of the last batch
	size   int64 // allocated size
	dirty  bool  // a failed write may have left data after end
}

// place is the location of an entry's record.
type place struct {
	file *raftFile
	off  uint32
	size uint32
}

// errDamaged is wrapped by the error from openRaftLog when data on the disk is corrupt. A node that
// has lost what it acknowledged must not vote again.
var errDamaged = errors.New("the Raft log is damaged")

// strictReader reads a file like disk.ReadAround, but a bad block is errDamaged. As zeros it could pass for the end of
// the log. A disk that cannot be read now is no damage.
type strictReader struct{ f io.ReaderAt }

func (r strictReader) ReadAt(p []byte, off int64) (int, error) {
	var bad disk.BadBlocks
	n, err := bad.Around(r.f, 0).ReadAt(p, off)
	if bad.Any() {
		return 0, fmt.Errorf("%w: a block cannot be read", errDamaged)
	}
	return n, err
}

// errNotFound has the text that Raft recognizes as a missing key.
var errNotFound = errors.New("not found")

// nextIndex returns the index of the next entry. The caller holds writing or mu.
func (l *raftLog) nextIndex() uint64 { return l.first + uint64(len(l.places)) }

// FirstIndex implements raft.LogStore.
func (l *raftLog) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.places) == 0 {
		return 0, nil
	}
	return l.first, nil
}

// LastIndex implements raft.LogStore.
func (l *raftLog) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.places) == 0 {
		return 0, nil
	}
	return l.nextIndex() - 1, nil
}

// GetLog implements raft.LogStore.
func (l *raftLog) GetLog(index uint64, log *raft.Log) error {
	l.mu.RLock()
	defer l.mu.RUnlock() // held during the read, so that the file stays open
	if index < l.first || index >= l.first+uint64(len(l.places)) {
		return raft.ErrLogNotFound
	}
	p := l.places[index-l.first]
	b, err := l.readRecord(index, p)
	if err != nil {
		return fmt.Errorf("entry %d in %s: %w", index, p.file.name, err)
	}
	kind, body, _ := cutRecord(b)
	if kind != recordEntry || !readEntry(body, log) || log.Index != index {
		return fmt.Errorf("entry %d in %s: %w", index, p.file.name, errDamaged)
	}
	return nil
}

// StoreLog implements raft.LogStore.
func (l *raftLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (l *raftLog) StoreLogs(logs []*raft.Log) error { return l.store(logs, false) }

// store appends entries. With replace, the same batch first drops the entries from their first index on.
func (l *raftLog) store(logs []*raft.Log, replace bool) error {
	if len(logs) == 0 {
		return nil
	}
	// Raft's own entries may use the reserve, or the node could not act as leader.
	urgent := !slices.ContainsFunc(logs, func(log *raft.Log) bool { return log.Type == raft.LogCommand })
	return l.append(urgent, func(b []byte) ([]byte, error) {
		switch {
		case replace:
			b = appendIndex(b, recordCut, logs[0].Index)
		case logs[0].Index < l.nextIndex():
			return nil, fmt.Errorf("BUG: entry %d where %d is next", logs[0].Index, l.nextIndex())
		}
		for _, log := range logs {
			b = appendEntry(b, log)
		}
		if l.progress != nil && !urgent {
			b = appendSet(b, keyProgress, l.progress())
		}
		return b, nil
	})
}

// need protects the entries after index from deletion.
func (l *raftLog) need(index uint64) {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.needed = index
}

// covers reports whether the log has all entries in the range (after, upTo].
func (l *raftLog) covers(after, upTo uint64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.first <= after+1 && l.nextIndex() > upTo
}

// DeleteRange implements raft.LogStore. Raft deletes only a prefix or a suffix.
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

// Raft's keys in the stable store. The two keys of a vote are written together.
const (
	keyTerm     = "CurrentTerm"
	keyVoteTerm = "LastVoteTerm"
	keyVoteFor  = "LastVoteCand"
)

// Set implements raft.StableStore. Raft panics on an error, so Set calls fatal instead, which
// disconnects the node before any peer can rely on a value that is not on disk.
func (l *raftLog) Set(key, value []byte) error {
	err := l.remember(string(key), value)
	if err != nil {
		l.fatal(fmt.Errorf("%s cannot be written to the Raft log: %w", key, err))
	}
	return nil
}

// remember stores a value like Set, but returns errors to the caller.
func (l *raftLog) remember(key string, value []byte) error {
	return l.append(true, func(b []byte) ([]byte, error) {
		if key == keyVoteFor && l.pending != nil {
			b = appendSet(b, keyVoteTerm, l.pending)
		}
		return appendSet(b, key, value), nil
	})
}

// SetUint64 implements raft.StableStore. Raft stores a vote in two calls, first the term and then the
// candidate. A crash between them would pair the previous candidate with the new term, and Raft would
// grant that candidate the vote again without checking its log. The term is therefore buffered and
// written with the candidate. Raft sends no response between the two calls.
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

// Get implements raft.StableStore.
func (l *raftLog) Get(key []byte) ([]byte, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if value, ok := l.stable[string(key)]; ok {
		return value, nil
	}
	return nil, errNotFound
}

// has reports whether a value is stored under key.
func (l *raftLog) has(key string) bool {
	_, err := l.Get([]byte(key))
	return err == nil
}

// GetUint64 implements raft.StableStore.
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

// keptEntries is the number of entries that are retained if they are small. A member that catches up syncs once for every
// few entries, whatever their size, so with more of them a snapshot is quicker.
const keptEntries = 4096

// kept returns the minimum cost of the entries to retain. An entry costs its size in bytes, but no less than least.
func (l *raftLog) kept() (total, least int64) {
	l.writing.Lock()
	defer l.writing.Unlock()
	return 8 * l.fileSize, 8 * l.fileSize / keptEntries
}

// cost returns the total cost of the entries after index.
func (l *raftLog) cost(index uint64, least int64) int64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	sum := int64(0)
	for i := max(index+1, l.first); i < l.first+uint64(len(l.places)); i++ {
		sum += max(int64(l.places[i-l.first].size), least)
	}
	return sum
}

// newest returns how many of the latest entries are needed to reach the given cost.
func (l *raftLog) newest(cost, least int64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := 0
	for n < len(l.places) && cost > 0 {
		n++
		cost -= max(int64(l.places[len(l.places)-n].size), least)
	}
	return uint64(n)
}

// Close closes the files.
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

// cachedRecord is the record at a place. Files are only appended to, so it stays valid.
type cachedRecord struct {
	place place
	bytes []byte
}

// cachedEntries is the number of entries at the end of the log that Raft reads again for each request between nodes: the
// newest, even on an idle cluster, and the one before it.
const cachedEntries = 2

// maxCached is the size in bytes of the largest cachedRecord.
const maxCached = 16 << 10

// cacheWritten keeps the last entries of a batch that was just written at an offset. Raft is about to read them.
func (l *raftLog) cacheWritten(file *raftFile, offset int64, batch []byte) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for i := max(0, len(l.places)-cachedEntries); i < len(l.places); i++ {
		p := l.places[i]
		at := int64(p.off) - offset
		if p.file == file && at >= 0 && p.size <= maxCached {
			l.cached[(l.first+uint64(i))%cachedEntries].Store(&cachedRecord{p, slices.Clone(batch[at:][:p.size])})
		}
	}
}

// readRecord returns the bytes of an entry, which are at p. It keeps small ones of the last cachedEntries. The caller
// holds mu.
func (l *raftLog) readRecord(index uint64, p place) ([]byte, error) {
	slot := &l.cached[index%cachedEntries]
	cached := slot.Load()
	if cached != nil && cached.place == p {
		return slices.Clone(cached.bytes), nil
	}
	b := make([]byte, p.size)
	err := disk.Retry(func() error { // Raft panics if it cannot read a committed entry
		_, err := strictReader{p.file.f}.ReadAt(b, int64(p.off))
		return err
	})
	if err != nil || len(b) > maxCached || index+cachedEntries < l.nextIndex() {
		return b, err
	}
	_, _, intact := cutRecord(b)
	if intact > 0 { // the next read of a damaged record may succeed
		slot.Store(&cachedRecord{p, slices.Clone(b)})
	}
	return b, nil
}
