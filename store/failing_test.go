package store

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"testing"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
)

// long reports whether to check every case ("make enumerate") rather than a sample.
func long() bool { return os.Getenv("AMQPD_LONG") != "" }

// failures lists the ways in which one or several consecutive file system operations fail.
var failures = []struct {
	err  error
	row  int64
	kind func(disk.OpKind) bool // nil matches every kind
}{
	{syscall.EIO, 1, nil},
	{syscall.ENOSPC, 1, nil},
	{syscall.ENOSPC, 5, nil},
	{syscall.EDQUOT, 3, nil},
	{syscall.EMFILE, 4, func(k disk.OpKind) bool { return k == disk.OpOpen || k == disk.OpCreate }},
}

// eachFailure calls f for each failure mode and each starting operation, until f no longer reaches
// that operation. A short run uses a sample of the operations.
func eachFailure(t *testing.T, f func(t *testing.T, failing *failing) (reached bool)) {
	for i, way := range failures {
		t.Run(fmt.Sprintf("%v %d", way.err, way.row), func(t *testing.T) {
			t.Parallel()
			step := int64(1)
			if !long() {
				step = race.Pick(int64(9), 90)
			}
			n := int64(i)
			for !t.Failed() && f(t, &failing{err: way.err, from: n, to: n + way.row, kind: way.kind}) {
				n += step
			}
			t.Logf("%d operations", n)
		})
	}
}

// failing fails the operations numbered from from up to, but excluding, to.
type failing struct {
	err      error
	from, to int64
	kind     func(disk.OpKind) bool
	ops      atomic.Int64
	failed   atomic.Pointer[disk.Op] // the last failed operation
}

func (f *failing) before(op disk.Op) error {
	if f.kind != nil && !f.kind(op.Kind) {
		return nil
	}
	if n := f.ops.Add(1) - 1; n < f.from || n >= f.to {
		return nil
	}
	f.failed.Store(&op)
	return fmt.Errorf("%d of %s: %w", op.Kind, op.Name, f.err)
}

// TestEveryOperationFails fails each file system operation in turn, permanently or with a temporary
// shortage. Whether the store stops or continues, durable data must survive and nothing may appear
// that was not written.
func TestEveryOperationFails(t *testing.T) { eachFailure(t, failAt) }

// TestEveryOperationOfAStartFails fails each operation of a recovery after a crash.
func TestEveryOperationOfAStartFails(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := openHurried(t, crashOptions(t, drive, SyncAlways))
	l := newLedger(t, s, 17)
	for i := range 300 {
		l.step()
		if i%25 == 24 {
			runCompactor(s, 1)
		}
	}
	s.Wait(s.End())
	image, durable := drive.Kill(), s.Durable()
	eachFailure(t, func(t *testing.T, f *failing) bool {
		drive := image.Kill()
		o := crashOptions(t, &disk.FaultyFS{FS: drive, Before: f.before}, SyncAlways)
		o.Fatal = func(error) {}
		s, err := Open(o)
		if err == nil {
			_ = s.Close() // the result depends on which operation failed
		} else if !errors.Is(err, f.err) {
			t.Errorf("open: %v", err)
		}
		checkImage(t, l, drive.Kill(), durable)
		checkImage(t, l, drive.Crash(chooser(0, nil)), durable)
		if t.Failed() {
			t.Errorf("failed operation %d: %+v", f.from, f.failed.Load())
		}
		return f.failed.Load() != nil
	})
}

// failAt runs a store with the failures in f, and reports whether any of them was triggered.
func failAt(t *testing.T, f *failing) (reached bool) {
	drive := disk.NewMemoryFS()
	fsys := &disk.FaultyFS{FS: drive, Before: f.before}
	o := crashOptions(t, fsys, SyncAlways)
	fatal := make(chan error, 1)
	o.Fatal = func(err error) { fatal <- err }
	s, err := Open(o)
	if err != nil {
		if f.failed.Load() == nil || !errors.Is(err, f.err) {
			t.Errorf("open: %v", err)
		}
		return true
	}
	s.RecoveryDone()
	hurry(s)
	l := newLedger(t, s, 9)
	for i := range 120 {
		l.step()
		if i%12 == 11 {
			runCompactor(s, 1)
		}
	}
	durable := s.Durable()
	err = s.Close()
	if err == nil {
		durable = s.End()
	} else if f.failed.Load() == nil || !errors.Is(err, f.err) {
		t.Errorf("close: %v", err)
	}
	select {
	case err := <-fatal:
		if !errors.Is(err, f.err) || isShortage(err) {
			t.Errorf("fatal: %v", err)
		}
	default:
	}
	for kind := range 2 {
		checkImage(t, l, drive.Crash(chooser(kind, nil)), durable)
	}
	next := drive.Kill() // restart without a power cut, which comes later
	checkImage(t, l, next, durable)
	checkImage(t, l, next.Crash(chooser(0, nil)), durable)
	if t.Failed() {
		t.Errorf("failed operation %d: %+v with %v", f.from, f.failed.Load(), f.err)
	}
	return f.failed.Load() != nil
}

// TestCloseLeavesNothingOpen compares the process's open files before Open and after Close.
func TestCloseLeavesNothingOpen(t *testing.T) {
	count := func() int {
		names, err := os.ReadDir("/dev/fd")
		if err != nil {
			t.Fatal(err)
		}
		return len(names)
	}
	o := testOptions(t, t.TempDir())
	before := count()
	for range 3 {
		s, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		s.Recovered(1)
		s.RecoveryDone()
		hurry(s)
		for i := range 300 {
			p := s.PutDurable(body(i, 1000), nil, nil)
			if i%3 == 0 {
				s.Release(p)
			}
		}
		runCompactor(s, 3)
		closeStore(t, s)
	}
	if after := count(); after > before+1 { // the runtime may have started its poller
		t.Errorf("%d files are open, %d were", after, before)
	}
}

// TestNumbersLeftOutCostNothing checks that the sequence gaps left by non-durable entries use no
// memory in the index.
func TestNumbersLeftOutCostNothing(t *testing.T) {
	s := open(t, testOptions(t, t.TempDir()))
	for seq := uint64(0); seq < 20000; seq += 2 {
		p := s.PutDurable(nil, nil, nil)
		s.Enqueue(1, []Entry{{Seq: seq, Pos: p}})
		s.Settle(1, []Range{{seq, seq}})
		s.Release(p)
	}
	s.Wait(s.End())
	s.index.mu.Lock()
	defer s.index.mu.Unlock()
	if q := s.index.queues[1]; len(q.settled.blocks) != 0 || q.next != 19999 {
		t.Errorf("next %d, %d blocks of settled numbers", q.next, len(q.settled.blocks))
	}
}
