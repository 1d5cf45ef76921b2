package store

import (
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
)

// TestQuietLogFreesSpace consumes all but one message of a multi-segment log and lets the log go
// quiet. Only the current segment, the next one and the reserve may remain. A spare is created again
// when appends resume.
func TestQuietLogFreesSpace(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := openHurried(t, crashOptions(t, drive, SyncAlways))
	s.compactor.mu.Lock()
	s.compactor.quietAfter = 0
	s.compactor.mu.Unlock()
	const n = 300
	var ps []Pos
	for i := range uint64(n) {
		p := s.PutDurable(body(int(i), 2000), nil, nil)
		s.Enqueue(1, []Entry{{Seq: i, Pos: p, Size: 2000}})
		ps = append(ps, p)
	}
	s.Wait(s.End())
	s.Settle(1, []Range{{1, n - 1}})
	s.ReleaseAll(ps[1:])
	for end := time.Now().Add(20 * time.Second); ; s.compactor.work() {
		if st := s.Stats(); st.Segments == 1 && drive.Used() < 5*testSegmentSize/2 {
			break
		} else if time.Now().After(end) {
			t.Fatalf("%d segments and %d spares are kept, %d bytes", st.Segments, st.Spares, drive.Used())
		}
	}
	s.compactor.mu.Lock()
	s.compactor.quietAfter = time.Hour
	s.compactor.mu.Unlock()
	s.Release(s.PutDurable(make([]byte, testSegmentSize*2/3), nil, nil))
	s.compactor.work()
	if st := s.Stats(); st.Spares != 1 {
		t.Errorf("%d spares while the log is active", st.Spares)
	}
	if got := read(t, s, ps[0]); got != string(body(0, 2000)) {
		t.Error("the remaining message has the wrong body")
	}
}

// TestQuietLogIsConsumed consumes most of a multi-segment log while it is quiet or just before. No
// other event wakes the compactor.
func TestQuietLogIsConsumed(t *testing.T) {
	for full := 1; full <= 4; full++ {
		for stay, stays := range map[string]func(segment, last uint32) bool{
			"none":              func(_, _ uint32) bool { return false },
			"the first":         func(_, last uint32) bool { return last == 0 },
			"a message of each": func(segment, last uint32) bool { return segment != last },
		} {
			for _, before := range []time.Duration{0, time.Minute} {
				synctest.Test(t, func(t *testing.T) {
					drive := disk.NewMemoryFS()
					s := open(t, crashOptions(t, drive, SyncAlways))
					defer closeStore(t, s)
					s.RecoveryDone()
					var gone []Pos
					for seq, last := uint64(0), uint32(0); s.Stats().Segments <= full; seq++ {
						p, queue := s.PutDurable(body(int(seq), 2000), nil, nil), uint64(1)
						if !stays(p.segment(), last) {
							queue, gone = 2, append(gone, p)
						}
						last = p.segment()
						s.Enqueue(queue, []Entry{{Seq: seq, Pos: p, Size: 2000}})
						s.Wait(s.End())
					}
					time.Sleep(before)
					s.Settle(2, []Range{{0, 1 << 20}})
					s.ReleaseAll(gone)
					time.Sleep(time.Minute)
					if st, used := s.Stats(), drive.Used(); st.Segments != 1 || st.Spares > 0 || used >= 5*testSegmentSize/2 {
						t.Errorf("of %d segments, consumed %v after they were written but for %s, %d and %d spares are kept, %d bytes",
							full+1, before, stay, st.Segments, st.Spares, used)
					}
				})
			}
		}
	}
}

// TestQuietLogIsScannedAgain checks that a segment that cannot be carried yet is scanned again, even
// if the compactor is woken for other work before that scan is due.
func TestQuietLogIsScannedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, crashOptions(t, disk.NewMemoryFS(), SyncAlways))
		defer closeStore(t, s)
		s.RecoveryDone()
		first := s.PutDurable(body(0, 2000), nil, nil)
		s.Enqueue(1, []Entry{{Pos: first, Size: 2000}})
		for s.Stats().Segments == 1 {
			s.Release(s.PutDurable(body(1, 2000), nil, nil))
			s.Wait(s.End())
		}
		s.Retain(first, 1) // as when the message is being copied to another queue
		time.Sleep(time.Minute)
		s.compactor.nudge()
		synctest.Wait()
		s.Release(first)
		time.Sleep(2 * carryMaxPause)
		if n := s.Stats().Segments; n != 1 {
			t.Errorf("%d segments are kept", n)
		}
	})
}
