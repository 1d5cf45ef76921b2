package store

import (
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
)

// mix alternates messages that stay with messages that pass.
type mix struct {
	body, header, queues int // of those that stay
	passing, perKept     int // size of the others, and their number for each that stays
}

// fill appends the mix until full returns true, and then settles the passing messages.
func (m mix) fill(s *Store, full func() bool) (kept []Entry) {
	var gone []Pos
	for !full() {
		e := Entry{Seq: uint64(len(kept)), Pos: s.PutDurable(body(len(kept), m.header+m.body), nil, nil), Size: uint32(m.body)}
		s.Retain(e.Pos, m.queues-1)
		for queue := range uint64(m.queues) {
			s.Enqueue(2+queue, []Entry{e})
		}
		kept = append(kept, e)
		for range m.perKept {
			gone = append(gone, s.PutDurable(make([]byte, m.passing), nil, nil))
			s.Enqueue(1, []Entry{{Seq: uint64(len(gone)), Pos: gone[len(gone)-1], Size: uint32(m.passing)}})
		}
		s.Wait(s.End())
		synctest.Wait()
	}
	s.Settle(1, []Range{{0, uint64(len(gone))}})
	s.ReleaseAll(gone)
	return kept
}

func (m mix) check(t *testing.T, s *Store, kept []Entry) {
	t.Helper()
	verify(t, s)
	for i, e := range kept {
		if read(t, s, e.Pos) != string(body(i, m.header+m.body)) {
			t.Fatalf("message %d has the wrong body", i)
		}
	}
}

func TestDiskFollowsLiveBytes(t *testing.T) {
	for name, c := range map[string]struct {
		mix
		carried, requeued bool
	}{
		"small ones stay":  {mix{20, 0, 1, 8000, 1}, true, false},
		"a third stays":    {mix{1000, 0, 1, 1000, 2}, true, false},
		"a fan-out stays":  {mix{1000, 0, 10, 1000, 4}, true, false},
		"requeued":         {mix{20, 0, 1, 8000, 1}, true, true},
		"large ones stay":  {mix{8000, 0, 1, 10, 10}, false, false},
		"large headers":    {mix{1, 4000, 1, 10, 1}, false, false},
		"one to a segment": {mix{testSegmentSize * 11 / 20, 0, 1, 10, 1}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				drive := disk.NewMemoryFS()
				s := open(t, crashOptions(t, drive, SyncAlways))
				defer closeStore(t, s)
				s.RecoveryDone()
				kept := c.fill(s, func() bool { return s.Stats().Segments > 30 })
				for i := 0; c.requeued && i < len(kept); i++ { // their entries are then in no run
					s.Enqueue(2, []Entry{{Seq: uint64(len(kept) + i), Pos: kept[i].Pos, Size: kept[i].Size}})
					s.Settle(2, []Range{{kept[i].Seq, kept[i].Seq}})
				}
				<-time.After(10 * time.Second)
				live, carried := int64(len(kept)*(c.body+c.header)), int64(s.Stats().Carried)
				if used := drive.Used(); used > live*3/2+4*testSegmentSize || carried > 2*live || carried > 0 != c.carried {
					t.Errorf("%d live bytes take %d, and %d were carried", live, used, carried)
				}
				c.check(t, s, kept)
			})
		})
	}
}

// A full disk recovers although every segment keeps messages, even most of its bytes.
func TestFullDiskIsCompacted(t *testing.T) {
	for _, m := range []mix{{20, 0, 1, 4000, 1}, {3000, 0, 1, 1000, 1}} {
		synctest.Test(t, func(t *testing.T) {
			drive := disk.NewMemoryFS()
			s := open(t, crashOptions(t, drive, SyncAlways))
			defer closeStore(t, s)
			s.RecoveryDone()
			drive.Limit(24 * testSegmentSize)
			kept := m.fill(s, s.Full)
			drive.Limit(drive.Used())
			<-time.After(5 * time.Second)
			if s.Full() {
				t.Errorf("%+v: the disk is still full", m)
			}
			m.check(t, s, kept)
		})
	}
}

func TestYoungStoreStartsOnAFullDisk(t *testing.T) {
	drive := disk.NewMemoryFS()
	o := crashOptions(t, drive, SyncAlways)
	s := openHurried(t, o)
	s.Enqueue(1, []Entry{{Pos: s.PutDurable(body(0, 100), nil, nil)}})
	runCompactor(s, 1)
	killed := drive.Kill()
	killed.Limit(killed.Used())
	o.FS = killed
	if got, _ := open(t, o).Recovered(1); len(got) != 1 {
		t.Errorf("%d entries", len(got))
	}
	killed.Limit(0)
}
