package store

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/race"
)

// backlog is a set of lanes that were filled side by side. A message is body(Seq, Size).
type backlog [][]Entry

func sortOptions(t *testing.T, fsys disk.FS) Options {
	o := testOptions(t, "/data")
	o.FS, o.SegmentSize, o.TailMemory = fsys, 1<<20, 1
	return o
}

// interleave fills lanes in turn with 2.5 segments of messages. Each queue has the given number of priorities.
func interleave(s *Store, lanes, priorities, size int) backlog {
	b := make(backlog, lanes)
	for i := range 5 << 19 / size {
		l := i % lanes
		e := Entry{Seq: uint64(i), Pos: s.PutDurable(body(i, size), nil, nil), Size: uint32(size), Priority: uint8(l % priorities)}
		s.Enqueue(uint64(1+l/priorities), []Entry{e})
		b[l] = append(b[l], e)
	}
	s.Wait(s.End())
	return b
}

// reopenAll opens a store and keeps all its queues.
func reopenAll(t *testing.T, o Options) *Store {
	s := open(t, o)
	for _, queue := range s.Found() {
		s.RecoveredEach(queue, func([]Entry) {})
	}
	s.RecoveryDone()
	return s
}

// lost reads all messages and returns the number of those that are lost.
func (b backlog) lost(t *testing.T, s *Store) (n int) {
	t.Helper()
	r := s.NewReader()
	defer r.Done()
	for i, lane := range b {
		if i%2 == 0 {
			r.Expect(Messages(lane, (*Entry).Message))
		}
		for _, e := range lane {
			if got, err := r.Read(e.Pos); Lost(err) {
				n++
			} else if err != nil || !bytes.Equal(got, body(int(e.Seq), int(e.Size))) {
				t.Fatalf("message %d: %.20q, %v", e.Seq, got, err)
			}
		}
	}
	return n
}

func TestSort_OnlyScatteredBacklogs(t *testing.T) {
	for name, row := range map[string]struct {
		lanes, priorities, size int
		sorted                  bool
	}{
		"queues": {50, 1, 1000, true}, "priorities": {10, 10, 2000, true},
		"alone": {1, 1, 1000, false}, "two": {2, 1, 1000, false}, "large": {10, 1, 20_000, false},
	} {
		t.Run(name, func(t *testing.T) {
			o := sortOptions(t, disk.NewMemoryFS())
			s := reopenAll(t, o)
			b := interleave(s, row.lanes, row.priorities, row.size)
			closeStore(t, s)
			if n := s.Stats().Sorted; (n > 0) != row.sorted {
				t.Fatalf("%d segments are sorted", n)
			}
			if err := checkDir(o, io.Discard); err != nil {
				t.Fatal(err)
			}
			s = reopenAll(t, o)
			b[:1].lost(t, s)
			if st := s.Stats(); st.DiskRead > uint64(3*len(b[0])*row.size) || st.DiskReads > 20 {
				t.Errorf("%d messages took %d reads of %d bytes", len(b[0]), st.DiskReads, st.DiskRead)
			}
			if n := s.Stats().DiskMessages; n != uint64(len(b[0])) {
				t.Errorf("%d of %d messages count as read from disk", n, len(b[0]))
			}
			if n := b.lost(t, s); n > 0 {
				t.Errorf("%d messages are lost", n)
			}
			if closeStore(t, s); s.Stats().Sorted > 0 {
				t.Error("sorted again")
			}
		})
	}
}

// A backlog is sorted once it has lasted. Its segments are then carried and reclaimed like others.
func TestSort_WhileRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := reopenAll(t, sortOptions(t, disk.NewMemoryFS()))
		b := interleave(s, 20, 1, 1000)
		time.Sleep(sortAfter / 2)
		if b.lost(t, s) > 0 || s.Stats().Sorted > 0 {
			t.Fatalf("too early: %+v", s.Stats())
		}
		time.Sleep(time.Minute)
		if b.lost(t, s) > 0 || s.Stats().Sorted < 2e6 {
			t.Fatalf("not sorted: %+v", s.Stats())
		}
		for i, lane := range b[3:] {
			s.DropQueue(uint64(i + 4))
			for _, e := range lane {
				s.Release(e.Pos)
			}
		}
		time.Sleep(time.Minute)
		interleaved := s.Stats()
		b[:1].lost(t, s)
		if n := s.Stats().DiskRead - interleaved.DiskRead; interleaved.Reclaimed < 2<<20 || n > 700_000 || b[:3].lost(t, s) > 0 {
			t.Errorf("%d bytes read after %+v", n, interleaved)
		}
		verify(t, s)
	})
}

func TestSort_CrashAtEveryOperation(t *testing.T) {
	m, rnd := disk.NewMemoryFS(), rand.New(rand.NewPCG(1, 2))
	var sorting atomic.Bool
	var images []*disk.MemoryFS
	s := reopenAll(t, sortOptions(t, &disk.FaultyFS{FS: m, Before: func(op disk.Op) error {
		if op.Kind == disk.OpCreate && strings.HasSuffix(op.Name, segmentSuffix+unfinished) {
			sorting.Store(true)
		}
		if sorting.Load() && op.Kind.Changes() && (long() || len(images) < race.Pick(24, 4)) {
			images = append(images, m.Kill(), m.Crash(rnd.IntN))
		}
		return nil
	}}))
	b := interleave(s, 20, 1, 1000)
	closeStore(t, s)
	if len(images) == 0 {
		t.Fatal("nothing was sorted")
	}
	for i, image := range append(images, m.Crash(rnd.IntN)) {
		s := reopenAll(t, sortOptions(t, image)) // it sorts the rest during the reads
		if n := b.lost(t, s); n > 0 || s.damageCount() > 0 {
			t.Fatalf("image %d: %d messages lost, %d places damaged", i, n, s.damageCount())
		}
		closeStore(t, s)
	}
}

func TestSort_WithoutSpace(t *testing.T) {
	m := disk.NewMemoryFS()
	var refused sync.Map
	s := reopenAll(t, sortOptions(t, &disk.FaultyFS{FS: m, Before: func(op disk.Op) error {
		if op.Kind == disk.OpWrite && strings.HasSuffix(op.Name, segmentSuffix+unfinished) {
			if _, again := refused.Swap(op.Name, true); again {
				t.Error("tried again:", op.Name)
			}
			return syscall.ENOSPC
		}
		return nil
	}}))
	b := interleave(s, 20, 1, 1000)
	closeStore(t, s)
	if names := strings.Join(m.Names(), " "); strings.Contains(names, unfinished) || b.lost(t, reopenAll(t, sortOptions(t, m))) > 0 {
		t.Error("messages are lost, or files are left:", names)
	}
}

// A bad sector in a sorted file loses no more than the messages in it, and can be repaired.
func TestSort_Damage(t *testing.T) {
	m := disk.NewMemoryFS()
	s := reopenAll(t, sortOptions(t, m))
	b := interleave(s, 20, 1, 1000)
	closeStore(t, s)
	for name, row := range map[string]struct{ at, least, most int }{"head": {0, 0, 0}, "table": {5000, 0, 0}, "messages": {500_000, 1, 2}} {
		image := m.Kill()
		image.Edit(filepath.Join("/data/log", segmentName(1)), func(p []byte) []byte {
			clear(p[row.at:][:512])
			return p
		})
		o := sortOptions(t, image)
		s := reopenAll(t, o)
		if n := b.lost(t, s); n < row.least || n > row.most {
			t.Errorf("%s: %d messages lost", name, n)
		}
		closeStore(t, s)
		if err := checkDir(o, io.Discard); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: check: %v", name, err)
		}
		if err := errors.Join(repairDir(o, io.Discard), checkDir(o, io.Discard)); err != nil {
			t.Errorf("%s: repair: %v", name, err)
		}
	}
}
