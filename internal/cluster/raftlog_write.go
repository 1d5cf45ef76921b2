package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

// raftFileSize is the size of a Raft log file, unless a single append needs more.
const raftFileSize = 2 << 20

// writeLimit is the maximum duration of an append.
const writeLimit = 10 * time.Second

// reserve returns the space in each file that entries may not use, so that a few hundred votes still
// fit when the disk is full.
func (l *raftLog) reserve() int64 { return l.fileSize / 32 }

// slowLock is a mutex that is held during disk operations. It is a channel with a buffer of one, because
// simulated time stands still while a goroutine waits for a sync.Mutex.
type slowLock chan struct{}

func (l slowLock) Lock()   { l <- struct{}{} }
func (l slowLock) Unlock() { <-l }

// occupy locks writing until release is called. Holding the lock for longer than limit is fatal,
// because other nodes are waiting for this disk.
func (l *raftLog) occupy() (release func()) {
	l.writing.Lock()
	released := make(chan struct{})
	// The wait has two halves, so that a process that was frozen for long does not blame its disk when it resumes.
	late := time.AfterFunc(l.limit/2, func() {
		select {
		case <-released:
		case <-time.After(l.limit / 2):
			l.fatal(fmt.Errorf("a write to the Raft log has been blocked for %s", l.limit))
		}
	})
	return func() {
		late.Stop()
		close(released)
		l.writing.Unlock()
	}
}

// append writes the records produced by fill as one batch, syncs it and applies it. An urgent batch is
// a small one that may use the reserve.
func (l *raftLog) append(urgent bool, fill func(b []byte) ([]byte, error)) error {
	defer l.occupy()()
	b, err := fill(beginBatch(l.buf[:0]))
	if err != nil {
		return err
	}
	if cap(b) <= 1<<20 {
		l.buf = b
	}
	file, b, err := l.room(b, urgent)
	if err == nil {
		err = l.write(file, b)
	}
	if err != nil {
		return err
	}
	offset := file.end
	err = l.apply(file, b)
	l.cacheWritten(file, offset, b)
	return err
}

// ready reports whether an entry of the given size will fit, preallocating a file if necessary.
func (l *raftLog) ready(bytes int) bool {
	defer l.occupy()()
	return l.fits(bytes+1024, false) || l.prepare(int64(bytes)+l.reserve()) == nil
}

// fits reports whether the last file has room for the given number of bytes. The caller holds writing.
func (l *raftLog) fits(bytes int, urgent bool) bool {
	if len(l.files) == 0 {
		return false
	}
	file := l.files[len(l.files)-1]
	end := file.end + int64(bytes)
	return end <= file.size-l.reserve() || urgent && end <= file.size
}

// room returns the file to write b to, and the final batch. A new file starts with the stable values,
// which are then prepended to b.
func (l *raftLog) room(b []byte, urgent bool) (*raftFile, []byte, error) {
	if l.fits(len(b), urgent) {
		return l.files[len(l.files)-1], b, nil
	}
	with := beginBatch(nil)
	for _, key := range slices.Sorted(maps.Keys(l.stable)) {
		with = appendSet(with, key, l.stable[key])
	}
	with = append(appendIndex(with, recordFirst, l.first), b[batchHeader:]...)
	file, err := l.create(int64(len(with)))
	return file, with, err
}

// create creates the next file, with room for need bytes.
func (l *raftLog) create(need int64) (*raftFile, error) {
	if err := l.prepare(need); err != nil {
		return nil, err
	}
	file := l.next
	l.next = nil
	file.number = 1
	if len(l.files) > 0 {
		file.number = l.files[len(l.files)-1].number + 1
	}
	old := file.name
	file.name = raftFileName(l.dir, file.number)
	if err := l.fs.Rename(old, file.name); err != nil {
		return nil, errors.Join(err, file.f.Close())
	}
	return file, nil
}

// nextFile is the name of the preallocated file.
const nextFile = "next"

// prepare preallocates a file with room for need bytes, unless one exists. The caller holds writing.
func (l *raftLog) prepare(need int64) error {
	need += 2 * l.reserve()
	if l.next != nil && l.next.size >= need {
		return nil
	}
	if l.next != nil {
		l.next.f.Close()
		l.next = nil
	}
	if time.Since(l.refused) < time.Second {
		return syscall.ENOSPC
	}
	file := &raftFile{name: filepath.Join(l.dir, nextFile), size: max(l.fileSize, need)}
	f, err := l.fs.Create(file.name)
	if err != nil {
		return err
	}
	if err := f.Allocate(file.size); err != nil {
		l.refused = time.Now()
		return errors.Join(err, f.Close(), l.fs.Remove(file.name))
	}
	file.f = f
	l.next = file
	return nil
}

// logSuffix is the file name suffix of the Raft log.
const logSuffix = ".log"

func raftFileName(dir string, number uint32) string {
	return filepath.Join(dir, fmt.Sprintf("%08x%s", number, logSuffix))
}

// write appends b to file and syncs it. After ENOSPC the next append may try again. Any other failure
// is fatal, because the state of the disk is unknown.
func (l *raftLog) write(file *raftFile, b []byte) error {
	endBatch(b, file.number, file.end)
	if file.dirty {
		if err := file.clear(); err != nil {
			return err
		}
	}
	err := disk.Retry(func() error { // the write must read the block in which the log ends
		_, err := file.f.WriteAt(b, file.end)
		return err
	})
	if errors.Is(err, syscall.ENOSPC) {
		file.dirty = true
		if file.end == 0 {
			err = errors.Join(err, file.f.Close(), l.fs.Remove(file.name))
		}
		return err
	}
	if err == nil {
		began := time.Now()
		err = file.f.Sync()
		l.syncs.since(began)
	}
	if err == nil && file.end == 0 {
		err = l.fs.SyncDir(l.dir)
	}
	if err != nil {
		l.fatal(fmt.Errorf("the Raft log cannot be written: %w", err))
	}
	return err
}

// clear zeroes everything after the last batch.
func (f *raftFile) clear() error {
	if err := f.f.Truncate(f.end); err != nil {
		return err
	}
	if err := f.f.Allocate(f.size); err != nil {
		return err
	}
	err := f.f.Sync()
	f.dirty = err != nil
	return err
}

// apply applies the records of batch b, which is at the end of file, to the in-memory state.
func (l *raftLog) apply(file *raftFile, b []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if file.end == 0 {
		l.files = append(l.files, file)
		l.size.Add(file.size)
	}
	for at := batchHeader; at < len(b); {
		kind, body, size := cutRecord(b[at:])
		if err := l.applyRecord(kind, body, place{file, uint32(file.end) + uint32(at), uint32(size)}); err != nil {
			return fmt.Errorf("%s at %d: %w", file.name, file.end+int64(at), err)
		}
		at += size
	}
	file.end += int64(len(b))
	l.dropFiles()
	return nil
}

// applyRecord applies one record to the in-memory state. The caller holds mu.
func (l *raftLog) applyRecord(kind recordKind, body []byte, at place) error {
	next := l.nextIndex()
	switch kind {
	case recordEntry:
		var entry raft.Log
		if !readEntry(body, &entry) || entry.Index < next {
			return errDamaged
		}
		if entry.Index > next { // the gap is covered by a snapshot, or was in a removed file
			l.places, l.first = l.places[:0], entry.Index
		}
		l.places = append(l.places, at)
	case recordCut, recordFirst:
		if len(body) != 8 {
			return errDamaged
		}
		switch index := binary.LittleEndian.Uint64(body); {
		case kind == recordCut && index < next:
			l.first = min(l.first, index)
			l.places = l.places[:index-l.first]
		case kind == recordFirst && index > l.first:
			l.places = slices.Delete(l.places, 0, int(min(index-l.first, uint64(len(l.places)))))
			l.first = index
		}
	case recordSet:
		key, value, ok := readSet(body)
		if !ok {
			return errDamaged
		}
		if key == keyVoteTerm {
			l.pending = nil
		}
		l.stable[key] = slices.Clone(value)
	default:
		return fmt.Errorf("record of kind %d: %w", kind, ErrLaterRelease)
	}
	return nil
}

// dropFiles removes the files before the one that holds the first entry. A failure is left to the next batch: this one
// is durable, and Raft would not know that if it got an error. The caller holds mu.
func (l *raftLog) dropFiles() {
	keep := l.files[len(l.files)-1]
	if len(l.places) > 0 {
		keep = l.places[0].file
	}
	for l.files[0] != keep {
		old := l.files[0]
		err := l.fs.Remove(old.name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return
		}
		old.f.Close()
		l.files = slices.Delete(l.files, 0, 1)
		l.size.Add(-old.size)
	}
}
