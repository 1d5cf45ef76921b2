package store

import (
	"math/rand/v2"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
)

// fillUp publishes until the store is full, checking before each message.
func fillUp(s *Store, queue uint64) []Entry {
	var es []Entry
	for !s.compactor.low.Load() {
		e := Entry{Seq: uint64(len(es)), Pos: s.PutDurable(body(len(es), 2000), nil, nil), Size: 2000}
		s.Enqueue(queue, []Entry{e})
		es = append(es, e)
		if len(es)%8 == 0 {
			s.Wait(s.End())
			s.compactor.work()
		}
	}
	s.Wait(s.End())
	return es
}

// TestFullDiskIsEmptied fills a disk, optionally stops or crashes, and then frees the space only by
// acknowledging. A log that was quiet until then has no spares.
func TestFullDiskIsEmptied(t *testing.T) {
	for _, end := range []string{"", "quiet", "stop", "crash"} {
		drive := disk.NewMemoryFS()
		o := crashOptions(t, drive, SyncAlways)
		s := openHurried(t, o)
		if end == "quiet" {
			s.compactor.mu.Lock()
			s.compactor.quietAfter = 0
			s.compactor.mu.Unlock()
		}
		drive.Limit(12 * testSegmentSize)
		es := fillUp(s, 1)
		if len(es) < 5*testSegmentSize/2000 || !s.Stats().DiskFull {
			t.Errorf("held back after %d messages", len(es))
		}
		drive.Limit(drive.Used()) // not even a checkpoint fits
		if end == "crash" {
			o.FS = drive.Kill()
			o.FS.(*disk.MemoryFS).Limit(drive.Used())
			drive.Limit(0)
		}
		if end == "stop" || end == "crash" {
			closeStore(t, s)
			s = open(t, o)
			got, _ := s.Recovered(1)
			if len(got) != len(es) {
				t.Fatalf("%d of %d entries", len(got), len(es))
			}
			s.RecoveryDone()
			hurry(s)
		}
		for _, e := range es {
			s.Settle(1, []Range{{e.Seq, e.Seq}})
			s.Release(e.Pos)
			if e.Seq%8 == 0 {
				s.Wait(s.End())
			}
		}
		s.compactor.nudge()
		s.Throttle()
		runCompactor(s, 3)
		if s.Stats().DiskFull {
			t.Error("the emptied store still reports a full disk")
		}
		verify(t, s)
		closeStore(t, s)
	}
}

// TestFailedCheckpointFreesNothing checks that no file is freed on the strength of a checkpoint that
// was not written. Recovery after a crash would need it.
func TestFailedCheckpointFreesNothing(t *testing.T) {
	drive := disk.NewMemoryFS()
	fail := false // guarded by compactor.mu, under which checkpoints are written
	fsys := &disk.FaultyFS{FS: drive, Before: func(op disk.Op) error {
		if op.Kind == disk.OpRename && filepath.Base(op.Name) == checkpointNames[0] && fail {
			return syscall.ENOSPC
		}
		return nil
	}}
	s := openHurried(t, crashOptions(t, fsys, SyncAlways))
	s.compactor.mu.Lock()
	fail = true
	s.compactor.mu.Unlock()
	l := newLedger(t, s, 1)
	for i := range 300 {
		l.step()
		if i%20 == 0 {
			runCompactor(s, 1)
		}
	}
	runCompactor(s, 3)
	durable := s.Durable()
	checkImage(t, l, drive.Crash(chooser(2, rand.New(rand.NewPCG(1, 1)))), durable)
	s.compactor.mu.Lock()
	fail = false
	s.compactor.mu.Unlock()
	runCompactor(s, 3)
	checkImage(t, l, drive.Crash(chooser(0, nil)), durable)
}

// TestThrottleOnAFullDisk checks that Throttle returns when space is freed, and when the store is
// closed.
func TestThrottleOnAFullDisk(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	s.RecoveryDone()
	drive.Limit(4 * testSegmentSize)
	fillUp(s, 1)
	done := make(chan struct{})
	throttle := func() {
		s.Throttle()
		done <- struct{}{}
	}
	go throttle()
	select {
	case <-done:
		t.Error("not throttled")
	case <-time.After(10 * time.Millisecond):
	}
	drive.Limit(0)
	s.compactor.nudge()
	<-done
	drive.Limit(drive.Used())
	fillUp(s, 2)
	go throttle()
	drive.Limit(0)
	closeStore(t, s)
	<-done
}

// TestLogContinuesInRemainingSpace leaves no room for another segment, and no spare or reserve.
// Appends must become durable while any space remains, and must survive a power cut.
func TestLogContinuesInRemainingSpace(t *testing.T) {
	drive := disk.NewMemoryFS()
	o := crashOptions(t, drive, SyncAlways)
	s := open(t, o)
	s.RecoveryDone()
	drive.Limit(drive.Used() + testSegmentSize*3/4)
	const n = testSegmentSize * 5 / 4 / 1000
	for i := range uint64(n) {
		s.Enqueue(1, []Entry{{Seq: i, Pos: s.PutDurable(body(int(i), 960), nil, nil), Size: 960}})
		s.Wait(s.End())
	}
	if s.log.seg.id < 2 {
		t.Fatal("one segment was enough")
	}
	o.FS = drive.Crash(chooser(0, nil))
	s = open(t, o)
	if got, _ := s.Recovered(1); len(got) != n || s.Stats().Damaged > 0 {
		t.Errorf("%d of %d entries, damage: %v", len(got), n, s.Damage())
	}
}

// TestCompactorIsLate fills the disk while the compactor is stalled. Publishers must still be
// throttled while a file remains for the records that free the disk.
func TestCompactorIsLate(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	defer closeStore(t, s)
	s.RecoveryDone()
	hurry(s)
	put := func() {
		s.PutDurable(body(0, 2000), nil, nil)
		s.Wait(s.End())
	}
	for s.Stats().Spares == 0 {
		put()
		s.compactor.work()
	}
	s.compactor.mu.Lock()
	defer s.compactor.mu.Unlock()
	drive.Limit(drive.Used())
	defer drive.Limit(0)
	for !s.compactor.low.Load() {
		put()
		if err := s.committer.hasNoSpace(); err != nil {
			t.Fatal(err)
		}
	}
	put()
	if err := s.committer.hasNoSpace(); err != nil {
		t.Error(err)
	}
}
