package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
)

// TestDurableMeansSynced checks, inside the Durable callback from which confirms are sent, that
// everything up to the durable LSN survives the loss of all unsynced data.
func TestDurableMeansSynced(t *testing.T) {
	drive := disk.NewMemoryFS()
	o := crashOptions(t, drive, SyncAlways)
	var s *Store
	var mu sync.Mutex
	ends := []LSN{} // end LSN of each single-entry enqueue
	last := LSN(0)
	o.Durable = func(l LSN) {
		if l <= last {
			t.Errorf("durable position %d after %d", l, last)
		}
		last = l
		mu.Lock()
		defer mu.Unlock()
		n := 0
		for _, end := range ends {
			if end <= l {
				n++
			}
		}
		image, err := Open(crashOptions(t, drive.Crash(chooser(0, nil)), SyncAlways))
		if err != nil {
			t.Error(err)
			return
		}
		defer closeStore(t, image)
		if es, _ := image.Recovered(1); len(es) < n {
			t.Errorf("%d of %d durable entries are there", len(es), n)
		}
	}
	s = open(t, o)
	s.RecoveryDone()
	for i := range 60 {
		mu.Lock()
		p := s.PutDurable(body(i, 3000), nil, nil)
		s.Enqueue(1, []Entry{{Seq: uint64(i), Pos: p}})
		ends = append(ends, s.End())
		mu.Unlock()
		if i%7 == 0 {
			s.Kick()
		}
		if i%20 == 19 {
			s.Wait(s.End())
		}
	}
	closeStore(t, s)
}

// TestCommitWithoutWaiter checks that appended bytes reach the disk even if no caller waits for them.
func TestCommitWithoutWaiter(t *testing.T) {
	for mode := SyncAlways; mode <= SyncOS; mode++ {
		t.Run(mode.String(), func(t *testing.T) {
			durable := make(chan LSN, 100)
			o := crashOptions(t, disk.NewMemoryFS(), mode)
			o.Durable = func(l LSN) { durable <- l }
			s := open(t, o)
			s.Wait(s.End())
			s.PutDurable([]byte("x"), nil, nil)
			for end := s.End(); <-durable < end; {
			}
		})
	}
}

// TestFailedSyncIsFatal checks that a failed sync stops the log permanently, is not retried, and calls
// Fatal once, before any waiter resumes.
func TestFailedSyncIsFatal(t *testing.T) {
	for _, kind := range []disk.OpKind{disk.OpSync, disk.OpWrite, disk.OpCreate} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			var broken atomic.Bool
			var calls atomic.Int32
			fsys := &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
				if op.Kind == kind && broken.Load() && filepath.Ext(op.Name) == segmentSuffix {
					calls.Add(1)
					return syscall.EIO
				}
				return nil
			}}
			fatal := make(chan error, 10)
			o := crashOptions(t, fsys, SyncAlways)
			var s *Store
			var err error
			o.Fatal = func(err error) {
				if s.committer.failed.Load() != nil {
					t.Error("a waiter resumed before Fatal returned")
				}
				fatal <- err
			}
			if s, err = Open(o); err != nil {
				t.Fatal(err)
			}
			s.RecoveryDone()
			s.Wait(s.End())
			before := s.Durable()
			broken.Store(true)
			for range 40 {
				s.PutDurable(make([]byte, 9000), nil, nil)
				s.Kick()
			}
			s.Wait(s.End())
			if err := <-fatal; !errors.Is(err, syscall.EIO) {
				t.Errorf("fatal: %v", err)
			}
			if kind == disk.OpSync && s.Durable() != before {
				t.Error("durable without a sync")
			}
			s.Kick()
			s.PutDurable(nil, nil, nil)
			if err := s.Close(); !errors.Is(err, syscall.EIO) {
				t.Errorf("close: %v", err)
			}
			if kind != disk.OpCreate && calls.Load() != 1 || len(fatal) != 0 {
				t.Errorf("%d failed syncs, %d extra calls of Fatal", calls.Load(), len(fatal))
			}
		})
	}
}

// TestFullDiskHeals checks that nothing becomes durable while the disk is full, and that everything
// does once there is space.
func TestFullDiskHeals(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	s.RecoveryDone()
	s.Wait(s.End())
	drive.Limit(drive.Used() + testSegmentSize/2)
	for i := range 40 {
		s.Enqueue(1, []Entry{{Seq: uint64(i), Pos: s.PutDurable(body(i, 9000), nil, nil)}})
	}
	s.Kick()
	for !s.Stats().DiskFull {
		time.Sleep(time.Millisecond)
	}
	if s.Durable() >= s.End() {
		t.Error("durable on a full disk")
	}
	drive.Limit(0)
	s.Wait(s.End())
	s.compactor.nudge()
	s.Throttle()
	if s.Stats().DiskFull {
		t.Error("still full")
	}
	image := drive.Crash(chooser(0, nil))
	back := open(t, crashOptions(t, image, SyncAlways))
	if es, _ := back.Recovered(1); len(es) != 40 {
		t.Errorf("%d entries", len(es))
	}
}

// TestFullDiskFoundBySync simulates an overcommitted disk that reports ENOSPC on sync and discards the
// written data. The data must be rewritten in every sync mode.
func TestFullDiskFoundBySync(t *testing.T) {
	for _, mode := range []SyncMode{SyncAlways, SyncInterval, SyncOS} {
		drive := disk.NewMemoryFS()
		var full atomic.Int32
		fsys := &disk.FaultyFS{FS: drive, Before: func(op disk.Op) error {
			if filepath.Ext(op.Name) == segmentSuffix && op.Kind == disk.OpSync && full.Add(-1) >= 0 {
				return syscall.ENOSPC
			}
			return nil
		}}
		s := open(t, crashOptions(t, fsys, mode))
		s.RecoveryDone()
		s.Wait(s.End())
		full.Store(2)
		for i := range 20 { // more than a segment, to force a sync in every mode
			s.Enqueue(1, []Entry{{Seq: uint64(i), Pos: s.PutDurable(body(i, testSegmentSize/10), nil, nil)}})
		}
		s.Wait(s.End())
		synced := LSN(s.committer.synced.Load())
		if full.Load() >= 0 || synced < testSegmentSize {
			t.Fatalf("%v: synced to %d", mode, synced)
		}
		back := open(t, crashOptions(t, drive.Crash(chooser(0, nil)), SyncAlways))
		es, _ := back.Recovered(1)
		if least := int(synced / (testSegmentSize/10 + 100)); len(es) < least || back.Stats().Damaged > 0 {
			t.Errorf("%v: %d of %d entries, %v", mode, len(es), least, back.Damage())
		}
		for i, e := range es {
			if got := read(t, back, e.Pos); got != string(body(i, testSegmentSize/10)) {
				t.Errorf("%v: message %d is %.20q", mode, i, got)
			}
		}
	}
}

// TestCloseOnAFullDisk checks that Close does not hang, and returns the reason why the stop was not
// clean.
func TestCloseOnAFullDisk(t *testing.T) {
	drive := disk.NewMemoryFS()
	s, err := Open(crashOptions(t, drive, SyncAlways))
	if err != nil {
		t.Fatal(err)
	}
	s.Wait(s.End())
	drive.Limit(drive.Used())
	for range 40 {
		s.PutDurable(make([]byte, 9000), nil, nil)
	}
	if err := s.Close(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("close: %v", err)
	}
}

func TestSegmentsAreUsedAgain(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	s.RecoveryDone()
	seq := uint64(0)
	for range 300 {
		p := s.PutDurable(make([]byte, 9000), nil, nil)
		s.Enqueue(1, []Entry{{Seq: seq, Pos: p}})
		s.Wait(s.End())
		s.Settle(1, []Range{{seq, seq}})
		s.Release(p)
		seq++
	}
	verify(t, s)
	s.compactor.work() // the compactor goroutine may not have run yet
	st := s.Stats()
	if st.Reclaimed == 0 || st.Appended < 40*testSegmentSize {
		t.Errorf("%d bytes reclaimed of %d", st.Reclaimed, st.Appended)
	}
	closeStore(t, s)
	if used := drive.Used(); used > 8*testSegmentSize {
		t.Errorf("an empty store takes %d bytes", used)
	}
}

func TestLargeMessagesGetLargeSegments(t *testing.T) {
	drive := disk.NewMemoryFS()
	o := crashOptions(t, drive, SyncAlways)
	s := open(t, o)
	var es []Entry
	for i, n := range []int{10, testSegmentSize, 20, 5 * testSegmentSize, testSegmentSize - 100, 30} {
		es = append(es, Entry{Seq: uint64(i), Pos: s.PutDurable(body(i, n), nil, nil), Size: uint32(n)})
	}
	s.Enqueue(1, es)
	s.Wait(s.End())
	image := drive.Crash(chooser(0, nil))
	for _, drive := range []*disk.MemoryFS{image, image} {
		s := open(t, crashOptions(t, drive, SyncAlways))
		got, _ := s.Recovered(1)
		if len(got) != len(es) {
			t.Fatalf("%d entries", len(got))
		}
		for i, e := range got {
			if read(t, s, e.Pos) != string(body(i, int(e.Size))) {
				t.Errorf("message %d has the wrong body", i)
			}
		}
		s.RecoveryDone()
		verify(t, s)
		closeStore(t, s)
	}
}

// TestThrottle checks that Throttle blocks only when too much data is waiting for the disk.
func TestThrottle(t *testing.T) {
	drive := disk.NewMemoryFS()
	var stuck sync.Mutex
	fsys := &disk.FaultyFS{FS: drive, Before: func(op disk.Op) error {
		if op.Kind == disk.OpWrite && strings.HasSuffix(op.Name, segmentSuffix) {
			stuck.Lock()
			defer stuck.Unlock()
		}
		return nil
	}}
	o := crashOptions(t, fsys, SyncAlways)
	o.SegmentSize = 1 << 20
	s := open(t, o)
	s.Throttle()
	s.Wait(s.End())
	stuck.Lock()
	for range throttleSize>>20 + 1 {
		s.PutDurable(make([]byte, 1<<20), nil, nil)
	}
	done := make(chan struct{})
	go func() {
		s.Throttle()
		close(done)
	}()
	select {
	case <-done:
		t.Error("not throttled")
	case <-time.After(20 * time.Millisecond):
	}
	stuck.Unlock()
	<-done
}

// TestPreparingTooLate covers the compactor preparing a segment that the committer has already
// started.
func TestPreparingTooLate(t *testing.T) {
	files := &segmentFiles{fs: disk.NewMemoryFS(), dir: "log", prepared: map[uint32]struct{}{}, open: map[uint32]*segment{}}
	f, err := files.create(5, 100)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte("kept"), 0); err != nil {
		t.Fatal(err)
	}
	for id := uint32(4); id <= 6; id++ {
		if err := files.prepare(id, 100); err != nil {
			t.Fatal(err)
		}
	}
	again, err := files.fs.Open(files.path(segmentName(5)))
	if err != nil {
		t.Fatal(err)
	}
	p := make([]byte, 4)
	if _, err := again.ReadAt(p, 0); err != nil || string(p) != "kept" {
		t.Errorf("%q %v", p, err)
	}
	if _, err := files.fs.Open(files.path(segmentName(4))); err == nil {
		t.Error("a file for a past segment")
	}
}
