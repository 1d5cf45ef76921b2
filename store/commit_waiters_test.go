package store

import (
	"testing"

	"amqpd/internal/plumbing/disk"
)

func TestNotify(t *testing.T) {
	for _, c := range []struct {
		name    string
		release func(*Store, *disk.MemoryFS)
		durable bool
	}{
		{"commit", func(_ *Store, drive *disk.MemoryFS) { drive.Limit(0) }, true},
		{"interrupt", func(s *Store, _ *disk.MemoryFS) { s.Interrupt() }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			drive := disk.NewMemoryFS()
			s := open(t, crashOptions(t, drive, SyncAlways))
			s.RecoveryDone()
			s.Wait(s.End())
			drive.Limit(drive.Used())
			for range 40 {
				s.PutDurable(body(1, testSegmentSize/4), nil, nil)
			}
			end, calls := s.End(), make(chan bool, 3)
			report := func() { calls <- s.Durable() >= end }
			s.Notify(end, report)
			if len(calls) > 0 {
				t.Fatal("called while the disk is full")
			}
			c.release(s, drive)
			if durable := <-calls; durable != c.durable {
				t.Errorf("durable is %t at the call", durable)
			}
			s.Notify(end, report)
			if len(calls) != 1 {
				t.Errorf("%d calls for a wait that is over, want one at once", len(calls))
			}
			drive.Limit(0)
			s.committer.waitUntil(func() bool { return s.Durable() >= end }) // a stop between two attempts gives up
			closeStore(t, s)
			if len(calls) != 1 || s.committer.waiters.n.Load() != 0 {
				t.Error("a call was made twice, or is still listed")
			}
		})
	}
}
