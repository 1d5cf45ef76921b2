package store

import (
	"io"
	"slices"
	"testing"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/rollback"
)

func formatOf(t testing.TB, s *Store) int {
	t.Helper()
	own, err := readFormat(s.o.FS, s.o.Dir)
	if err != nil {
		t.Error(err)
	}
	return own.format
}

// addNotes adds n key notes to a queue, from the given sequence number on.
func addNotes(s *Store, queue, from uint64, n int) (notes []Entry) {
	for i := range uint64(n) {
		notes = append(notes, Entry{Seq: from + i, Expiry: 1e12 + int64(i), Flags: 0x80, Key: Key{1, byte(i), byte(i >> 8)}})
	}
	for some := range slices.Chunk(notes, 100) {
		s.Enqueue(queue, some)
	}
	return notes
}

// rollLog fills segments with messages that no queue has, so that all earlier records get indexed.
func rollLog(s *Store) {
	for range 2 * (indexAfter + 1) {
		s.Release(s.PutDurable(body(0, testSegmentSize/2), nil, nil))
	}
	runCompactor(s, 3)
}

func TestNotes_OutliveTheirSegments(t *testing.T) {
	o := crashOptions(t, disk.NewMemoryFS(), SyncAlways)
	s := openHurried(t, o)
	want := addNotes(s, 1, 1, 10_000)
	addNotes(s, 2, 1, 10) // never claimed
	s.Delivered(1, 5000)
	last := s.log.seg.id
	rollLog(s)
	s.segments.each(func(id uint32, _ *segment) bool {
		if id <= last {
			t.Errorf("segment %d is kept for notes", id)
		}
		return true
	})
	closeStore(t, s)
	if err := checkDir(o, io.Discard); err != nil {
		t.Error(err)
	}
	if err := (&repairer{o: s.o, w: io.Discard}).settleLost(); err != nil {
		t.Error(err)
	}
	s = open(t, o)
	if got, next := s.Recovered(1); !slices.Equal(got, want) || next != 10_001 || s.Stats().Damaged > 0 {
		t.Errorf("recovered %d of %d notes, next %d, damage %v", len(got), len(want), next, s.Damage())
	}
	s.RecoveryDone()
	verify(t, s)
}

func TestNotes_SettledOnesLeaveTheIndex(t *testing.T) {
	for _, restart := range []bool{false, true} {
		o := crashOptions(t, disk.NewMemoryFS(), SyncAlways)
		s := openHurried(t, o)
		addNotes(s, 1, 1, 10_000)
		rollLog(s)
		s.Settle(1, []Range{{1, 9990}})
		if restart {
			s.compactor.mu.Lock()
			s.compactor.pinned = true // no run is rewritten before the start
			s.compactor.mu.Unlock()
			closeStore(t, s)
			s = open(t, o)
			s.Recovered(1)
			s.RecoveryDone()
			hurry(s)
		}
		rollLog(s)
		s.compactor.mu.Lock()
		if n := s.compactor.entries(); n < 10 || n > 1000 {
			t.Errorf("restart %t: the runs have %d entries for 10 live notes", restart, n)
		}
		s.compactor.mu.Unlock()
	}
}

// Opening a directory raises its format, which must not keep a node from starting on a full disk.
func TestFormat_IsRaisedOnAFullDisk(t *testing.T) {
	drive := disk.NewMemoryFS()
	o := crashOptions(t, drive, SyncAlways)
	closeStore(t, open(t, o))
	old := identity{format: 2, node: "n", past: "0.5.0"}
	if err := writeFormat(drive, o.Dir, old); err != nil {
		t.Fatal(err)
	}
	drive.Limit(drive.Used())
	s := open(t, o)
	old.format = rollback.Format
	if own, err := readFormat(drive, o.Dir); err != nil || own != old {
		t.Errorf("the directory is %+v, want %+v: %v", own, old, err)
	}
	drive.Limit(0)
	closeStore(t, s)
}

// A note between two messages must not make the second one larger.
func TestEntriesWithDetailsAreSmall(t *testing.T) {
	var w entryWriter
	var p []byte
	for i := range uint64(1000) {
		p = w.append(p, &Entry{Seq: 2*i + 1, Pos: makePos(7, uint32(48+1036*i)), Size: 1024, Due: 1e12 + int64(i)})
		p = w.append(p, &Entry{Seq: 2*i + 2, About: 2*i + 1})
	}
	if len(p) > 8100 {
		t.Errorf("1000 delayed messages and their notes take %d bytes", len(p))
	}
}

// readEntry reads the message of e. A note's is empty.
func readEntry(r *Reader, e Entry) ([]byte, error) {
	if e.Note() {
		return nil, nil
	}
	return r.Read(e.Pos)
}
