package store

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
)

// TestGroupsAreAtomic truncates the log at every byte of three transactions. Each moves a message and,
// at some sizes, spans segments.
func TestGroupsAreAtomic(t *testing.T) {
	for _, size := range []int{40, testSegmentSize / 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) { cutGroups(t, size) })
	}
}

func cutGroups(t *testing.T, size int) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	s.RecoveryDone()
	p := s.PutDurable([]byte("moved"), nil, nil)
	s.Enqueue(1, []Entry{{Seq: 0, Pos: p}})
	s.Wait(s.End())
	start := s.End()
	for i := range uint64(3) {
		s.Retain(p, 1)
		g := s.Begin()
		g.Settle(1+i, []Range{{0, 0}})
		added := g.PutDurable(body(int(i), size), nil, nil)
		g.Enqueue(2+i, []Entry{{Seq: 0, Pos: p}, {Seq: 1, Pos: added}})
		g.PutDurable([]byte("the last record of a group may be anything"), nil, nil)
		g.End()
		s.Release(p)
	}
	end := s.End()
	s.Wait(end)
	step := LSN(race.Pick(1, 10))
	if size > 1000 {
		step = LSN(race.Pick(97, 970))
	}
	// Use one snapshot for all cuts. The store keeps running, and its later cleanup would refer to the
	// full log rather than the truncated one.
	drive = drive.Crash(chooser(0, nil))
	for cut := start; cut <= end; cut += step {
		image := drive.Crash(chooser(0, nil))
		cutLog(image, s, cut)
		checkMoved(t, image, cut)
		if t.Failed() {
			return
		}
	}
}

// cutLog overwrites the log after cut with data that a recycled file might contain.
func cutLog(image *disk.MemoryFS, s *Store, cut LSN) {
	s.segments.each(func(id uint32, g *segment) bool {
		name := "data/log/" + segmentName(id)
		if !slices.Contains(image.Names(), name) || cut >= g.base+LSN(g.size) {
			return true
		}
		from := uint32(0)
		if cut > g.base {
			from = uint32(cut - g.base)
		}
		image.Edit(name, func(data []byte) []byte {
			for i := int(from); i < len(data); i++ {
				data[i] = byte(i * 7)
			}
			return data
		})
		return true
	})
}

// checkMoved checks that the message is in exactly one queue, together with the rest of its
// transaction.
func checkMoved(t *testing.T, image *disk.MemoryFS, cut LSN) {
	t.Helper()
	s, err := Open(crashOptions(t, image, SyncAlways))
	if err != nil {
		t.Errorf("cut at %d: %v", cut, err)
		return
	}
	defer closeStore(t, s)
	found := 0
	for queue := uint64(1); queue <= 4; queue++ {
		es, _ := s.Recovered(queue)
		for _, e := range es {
			if read(t, s, e.Pos) == "moved" {
				found++
			}
		}
		if queue > 1 && len(es) == 1 && es[0].Seq == 0 {
			t.Errorf("cut at %d: queue %d has half a transaction", cut, queue)
		}
	}
	if found != 1 {
		t.Errorf("cut at %d: the message is in %d queues", cut, found)
	}
	s.RecoveryDone()
	verify(t, s)
}

// TestEmptyGroup checks that an empty group appends nothing.
func TestEmptyGroup(t *testing.T) {
	s := open(t, testOptions(t, t.TempDir()))
	s.Wait(s.End())
	before := s.End()
	if end := s.Begin().End(); end != before {
		t.Errorf("an empty group takes the log from %d to %d", before, end)
	}
}

// disableCheckpoints stops s from writing checkpoints, so that the whole log would be replayed.
func disableCheckpoints(s *Store) {
	s.compactor.mu.Lock()
	defer s.compactor.mu.Unlock()
	s.compactor.pause, s.compactor.last = time.Hour, time.Now()
}

// TestCutOffRecordsDoNotComeBack crashes a start after it has cut off an incomplete group and before
// its checkpoint. No record of the group may remain in a file that the next start could use for a
// segment with the same number.
func TestCutOffRecordsDoNotComeBack(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	s.RecoveryDone()
	disableCheckpoints(s)
	g := s.Begin()
	for range 5 {
		g.PutDurable(body(1, testSegmentSize/3), nil, nil)
	}
	end := g.End()
	s.Wait(s.End())
	image := drive.Crash(chooser(0, nil))
	cutLog(image, s, end-10)
	broken := &disk.FaultyFS{FS: image, Before: func(op disk.Op) error {
		if op.Kind == disk.OpCreate && filepath.Base(op.Name) == checkpointNames[0]+unfinished {
			return syscall.EIO
		}
		return nil
	}}
	if _, err := Open(crashOptions(t, broken, SyncAlways)); !errors.Is(err, syscall.EIO) {
		t.Fatalf("open: %v", err)
	}
	s = open(t, crashOptions(t, image, SyncAlways))
	s.Wait(s.End()) // the files do not change while the compactor is idle
	s.compactor.mu.Lock()
	defer s.compactor.mu.Unlock()
	names, err := image.List("data/log")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		f, err := image.Open("data/log/" + name)
		if err != nil {
			t.Fatal(err)
		}
		length, _ := f.Size()
		sc := newScanner(f, s.log.seg.id, uint32(length))
		sc.off = 0
		if err := sc.resync(); err != nil || sc.off != sc.end && name != segmentName(s.log.seg.id) {
			t.Errorf("%s has a record of segment %d at %d", name, s.log.seg.id, sc.off)
		}
	}
}

// TestCutOffFilesGoFromTheEnd crashes a start before each removal of a cut-off file. The next start
// must find no damage.
func TestCutOffFilesGoFromTheEnd(t *testing.T) {
	drive := disk.NewMemoryFS()
	s := open(t, crashOptions(t, drive, SyncAlways))
	s.RecoveryDone()
	disableCheckpoints(s)
	s.Enqueue(1, []Entry{{Pos: s.PutDurable([]byte("before"), nil, nil)}})
	g := s.Begin()
	for range 10 {
		g.PutDurable(body(1, testSegmentSize/3), nil, nil)
	}
	end := g.End()
	s.Wait(s.End())
	image := drive.Crash(chooser(0, nil))
	cutLog(image, s, end-10)
	for removals := 0; ; removals++ {
		again, n := image.Crash(chooser(1, nil)), 0
		broken := &disk.FaultyFS{FS: again, Before: func(op disk.Op) error {
			if op.Kind == disk.OpRemove && filepath.Ext(op.Name) == segmentSuffix {
				if n++; n > removals {
					return syscall.EIO
				}
			}
			return nil
		}}
		s, err := Open(crashOptions(t, broken, SyncAlways))
		if err == nil {
			closeStore(t, s)
			if removals < 2 {
				t.Errorf("%d files were cut off", removals)
			}
			return
		}
		s = open(t, crashOptions(t, again, SyncAlways))
		if es, _ := s.Recovered(1); len(es) != 1 || len(s.Damage()) != 0 {
			t.Errorf("with %d of them removed: %d entries, damage: %v", removals, len(es), s.Damage())
		}
		s.RecoveryDone()
	}
}
