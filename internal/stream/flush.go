package stream

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

// sharedSyncs lets the flusher and the mover write to one file. A failed sync discards the writes of both.
type sharedSyncs struct {
	mu      sync.Mutex            // held during a sync
	failure atomic.Pointer[error] // the latest
	writing sync.Mutex            // held during a write, which may renew a block that both need
}

// segmentWriter writes records to a segment's file. A bad block at the end of the file costs the records that were in
// it, and does not keep the stream from growing.
type segmentWriter struct {
	file disk.File
	of   *segment
}

func (w segmentWriter) WriteAt(p []byte, place int64) (int, error) {
	w.of.syncs.writing.Lock()
	defer w.of.syncs.writing.Unlock()
	return w.of.bad.WriteAt(w.file, p, place, badGrace)
}

// sync syncs f. It also fails if another sync has since failure was known, which the caller has read before it wrote.
func (s *sharedSyncs) sync(f disk.File, known *error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if latest := s.failure.Load(); latest != known {
		return *latest
	}
	err := f.Sync()
	if err != nil {
		s.failure.Store(&err)
	}
	return err
}

// flusher writes and syncs the direct records, before the store writes their fronts.
type flusher struct {
	s     *Set
	bytes atomic.Int64 // of pending

	mu      sync.Mutex // a leaf
	pending []directWrite

	// These fields belong to flush, whose calls the store serializes.
	batch  []directWrite
	files  []*file // of batch
	reader store.Reader
	buffer []byte
}

// directWrite is a direct record that is not durable yet. It is a user of its file, and has a reference to record.
type directWrite struct {
	file        *file
	place, size int64
	record      store.Pos // transient
	room        store.Claim
}

// add must precede the append of the record's front, so that the commit that takes the front finds the record.
func (f *flusher) add(w directWrite) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pending = append(f.pending, w)
	f.bytes.Add(w.size)
}

// retain returns a new reference to the record at a place of g, or 0 if the file has it.
func (f *flusher) retain(g *segment, place int64) store.Pos {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, w := range slices.Backward(f.pending) {
		if w.place == place && w.file.of == g {
			f.s.store.Retain(w.record, 1)
			return w.record
		}
	}
	return 0
}

// flush makes the pending records durable. After an error they are still pending.
func (f *flusher) flush() error {
	f.mu.Lock()
	f.batch = append(f.batch[:0], f.pending...)
	f.mu.Unlock()
	if len(f.batch) == 0 {
		return nil
	}
	defer f.s.wakeThrottled()
	if err := f.writeBatch(); err != nil {
		return fmt.Errorf("writing the segments of busy streams: %w", err)
	}
	f.mu.Lock()
	f.pending = slices.Delete(f.pending, 0, len(f.batch))
	f.mu.Unlock()
	for _, w := range f.batch {
		f.bytes.Add(-w.size)
		w.room.Release()
		f.s.store.Release(w.record)
		f.s.files.release(w.file)
	}
	clear(f.batch)
	select {
	case <-f.s.stop: // the store's last commit follows Set.Close
		f.s.files.closeIdle(0)
	default:
	}
	return nil
}

// writeBatch syncs the files concurrently, so that they share a commit of the file system's journal.
func (f *flusher) writeBatch() error {
	defer f.reader.Done()
	f.files = f.files[:0]
	for _, w := range f.batch {
		if !slices.Contains(f.files, w.file) {
			f.files = append(f.files, w.file)
			err := f.write(w.file)
			if errors.Is(err, disk.ErrUnreadable) { // the store will wait, unless the disk cannot be written either
				err = cmp.Or(w.file.syncDirect(), err)
			}
			if err != nil {
				return err
			}
		}
	}
	errs := make([]error, len(f.files))
	var syncs sync.WaitGroup
	for i := 1; i < len(f.files); i++ {
		syncs.Go(func() { errs[i] = f.files[i].syncDirect() })
	}
	errs[0] = f.files[0].syncDirect()
	syncs.Wait()
	first := cmp.Or(errs...)
	return cmp.Or(cmp.Or(slices.DeleteFunc(errs, isShortage)...), first) // a shortage must not hide a fault
}

func (f *file) syncDirect() error {
	return cmp.Or(f.of.syncs.sync(f, f.reloadedAfter), checkName(f.File, f.of))
}

// write writes the batch's records for one file.
func (f *flusher) write(to *file) error {
	if latest := to.of.syncs.failure.Load(); latest != to.reloadedAfter {
		if err := to.Reload(); errors.Is(err, syscall.EBUSY) {
			return fmt.Errorf("%w: the data to rewrite is still being read", syscall.ENOSPC)
		} else if err != nil {
			return err
		}
		to.reloadedAfter = latest
	}
	out := gatherer{to: segmentWriter{to.File, to.of}, buffer: &f.buffer}
	for _, w := range f.batch {
		if w.file != to {
			continue
		}
		record, err := f.reader.ReadRetrying(w.record) // it may have been spilled
		if err == nil {
			err = out.add(record, w.place)
		}
		if err != nil {
			return err
		}
	}
	return out.flush()
}
