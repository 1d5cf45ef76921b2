package store

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"amqpd/internal/plumbing/disk"
)

const (
	spillName = "spill"
	// spillCheckBytes is the number of bytes written between checks of the free disk space.
	spillCheckBytes = 4 << 20
	// spillPause is how long spilling pauses after a failure.
	spillPause = time.Second
)

// spill manages the spill file and its slots.
type spill struct {
	fs   disk.FS
	path string
	log  *slog.Logger
	bad  disk.BadBlocks

	budget  atomic.Int64  // memory budget in bytes; 0 disables spilling
	written atomic.Uint64 // total bytes written
	bytes   atomic.Int64  // bytes currently in the file

	mu      sync.Mutex // held while chunks are spilled
	failed  time.Time  // time of the last failure
	failing bool       // the last attempt failed
	left    uint64     // free disk space to leave untouched
	room    int64      // bytes that may be written before free space is checked again

	slots struct {
		sync.Mutex
		file disk.File // nil until first used
		used []uint64  // bitmap of used slots
		from int       // the words of used before this index are full
	}
}

// makeRoom returns ENOSPC if writing n more bytes would leave less than sp.left free. The log needs
// that space, and the disk alarm, which is checked once a second, would react too late. The caller
// holds mu.
func (sp *spill) makeRoom(n int) error {
	freeSpace, ok := sp.fs.(disk.FreeTeller)
	if !ok || sp.room >= int64(n) {
		sp.room -= int64(n)
		return nil
	}
	free, err := freeSpace.Free(filepath.Dir(sp.path))
	if err != nil {
		return err
	}
	if free < sp.left+uint64(n) {
		return fmt.Errorf("%d bytes are free, and %d must stay free: %w", free, sp.left, syscall.ENOSPC)
	}
	sp.room = min(int64(free-sp.left), spillCheckBytes) - int64(n)
	return nil
}

// take allocates n consecutive slots, creating the file if necessary.
func (sp *spill) take(n int) (slot int, f disk.File, err error) {
	s := &sp.slots
	s.Lock()
	defer s.Unlock()
	if s.file == nil {
		if s.file, err = sp.fs.Create(sp.path); err != nil {
			return 0, nil, err
		}
	}
	slot = sp.find(n)
	for slot+n > 64*len(s.used) {
		s.used = append(s.used, 0)
	}
	sp.mark(slot, n, true)
	for s.from < len(s.used) && s.used[s.from] == ^uint64(0) {
		s.from++
	}
	return slot, s.file, nil
}

// find returns the first of n consecutive free slots. The caller holds the slots lock.
func (sp *spill) find(n int) int {
	used := sp.slots.used
	slot, free := 64*sp.slots.from, 0
	for ; slot < 64*len(used) && free < n; slot++ {
		switch {
		case slot%64 == 0 && used[slot/64] == ^uint64(0):
			free, slot = 0, slot+63
		case used[slot/64]>>(slot%64)&1 != 0:
			free = 0
		default:
			free++
		}
	}
	return slot - free
}

// mark marks n slots as used or free. The caller holds the slots lock.
func (sp *spill) mark(slot, n int, used bool) {
	for i := slot; i < slot+n; i++ {
		if used {
			sp.slots.used[i/64] |= 1 << (i % 64)
		} else {
			sp.slots.used[i/64] &^= 1 << (i % 64)
		}
	}
}

// free frees slots and returns their disk space to the file system. Errors are ignored, since they
// only leave the file larger than necessary.
func (sp *spill) free(slot, n int) {
	s := &sp.slots
	s.Lock()
	defer s.Unlock()
	if s.file == nil { // closed
		return
	}
	sp.mark(slot, n, false)
	s.from = min(s.from, slot/64)
	end := len(s.used)
	for end > 0 && s.used[end-1] == 0 {
		end--
	}
	if end < len(s.used) {
		s.used = s.used[:end]
		_ = s.file.Truncate(int64(end) * 64 * chunkSize)
	}
	if p, ok := s.file.(disk.Puncher); ok && slot < 64*end {
		_ = p.Punch(int64(slot)*chunkSize, int64(n)*chunkSize)
	}
}

// file returns the open spill file, or nil.
func (sp *spill) file() disk.File {
	sp.slots.Lock()
	defer sp.slots.Unlock()
	return sp.slots.file
}

// close closes and removes the file.
func (sp *spill) close() error {
	sp.slots.Lock()
	defer sp.slots.Unlock()
	if sp.slots.file == nil {
		return nil
	}
	err := errors.Join(sp.slots.file.Close(), sp.fs.Remove(sp.path))
	sp.slots.file = nil
	return err
}

// removeSpill removes the spill file left by the previous process.
func removeSpill(fsys disk.FS, dir string) error {
	return ignoreMissing(fsys.Remove(filepath.Join(dir, spillName)))
}

// outcome records the result of a spill, and logs when spilling starts or stops failing. The caller
// holds mu.
func (sp *spill) outcome(err error) {
	switch {
	case err != nil && !sp.failing:
		sp.log.Error("transient messages stay in memory", "err", fmt.Errorf("writing them to %s: %w", sp.path, err))
	case err == nil && sp.failing:
		sp.log.Info("transient messages are written to disk again")
	}
	sp.failing = err != nil
	if sp.failing {
		sp.failed = time.Now()
	}
}
