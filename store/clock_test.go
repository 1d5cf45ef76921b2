package store

import (
	"sync/atomic"
	"syscall"
	"testing"

	"amqpd/internal/plumbing/disk"
)

func TestClock_SurvivesAKillAndFailedReads(t *testing.T) {
	for e, timed := range map[Entry]bool{{}: false, {Expiry: 1}: true, {Due: 1}: true, {Group: 1}: true} {
		m := disk.NewMemoryFS()
		s := openHurried(t, readOptions(t, m))
		e.Pos = s.PutDurable([]byte("a"), nil, nil)
		s.Enqueue(1, []Entry{e})
		s.Wait(s.End())
		if err := s.WriteClock([]byte("noon")); err != nil {
			t.Fatal(err)
		}
		killed := m.Kill()
		closeStore(t, s)
		var reads atomic.Int32
		s = reopenAll(t, readOptions(t, &disk.FaultyFS{FS: killed, Before: func(op disk.Op) error {
			if op.Name == "/data/"+clockName && op.Kind == disk.OpRead && reads.Add(1) <= 6 {
				return syscall.EIO
			}
			return nil
		}}))
		if got, err := s.ReadClock(); string(got) != "noon" || err != nil || s.HasTimes() != timed {
			t.Errorf("%+v: got %q and %v; HasTimes is %t", e, got, err, s.HasTimes())
		}
		closeStore(t, s)
	}
}
