package store

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/rollback"
)

// TestOpenRefuses covers user mistakes and the error messages that explain how to fix them.
func TestOpenRefuses(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	withFormat := func(text string) string {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, formatName), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	inUse := t.TempDir()
	open(t, testOptions(t, inUse))
	for _, c := range []struct {
		name string
		o    Options
		want string
	}{
		{"no directory", Options{}, "set --data-dir"},
		{"a file", Options{Dir: file}, "cannot be written"},
		{"below a file", Options{Dir: file + "/x"}, "choose another --data-dir"},
		{"in use", Options{Dir: inUse}, "is in use by another amqpd (pid "},
		{"newer", Options{Dir: withFormat("amqpd data directory, format 99\n")}, "written by a newer amqpd (format 99"},
		{"something else", Options{Dir: withFormat("hello")}, "a data directory of amqpd?"},
		{"sync mode", Options{Dir: t.TempDir(), Sync: 9}, "sync mode 9 does not exist"},
		{"small segments", Options{Dir: t.TempDir(), SegmentSize: 1}, "segment size 1 is not between"},
	} {
		s, err := Open(c.o)
		if err == nil {
			s.Close()
			t.Errorf("%s: opened", c.name)
		} else if !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// TestLockIsReleased checks that the directory lock is released by Close and by a failed Open.
func TestLockIsReleased(t *testing.T) {
	o := testOptions(t, t.TempDir())
	closeStore(t, open(t, o))
	path := filepath.Join(o.Dir, formatName)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("amqpd data directory, format 99\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(o); err == nil {
		t.Fatal("opened")
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	closeStore(t, open(t, o))
}

// TestUnclaimedQueuesAreDropped checks that queues not claimed at startup are dropped with their
// messages.
func TestUnclaimedQueuesAreDropped(t *testing.T) {
	o := crashOptions(t, disk.NewMemoryFS(), SyncAlways)
	s := open(t, o)
	for queue := range uint64(3) {
		for i := range 50 {
			p := s.PutDurable(body(i, 5000), nil, nil)
			s.Enqueue(queue, []Entry{{Seq: uint64(i), Pos: p}})
		}
	}
	closeStore(t, s)
	s = open(t, o)
	kept, next := s.Recovered(1)
	if len(kept) != 50 || next != 50 {
		t.Errorf("%d entries, next %d", len(kept), next)
	}
	s.RecoveryDone()
	if n := s.Stats().References; n != 50 {
		t.Errorf("%d references", n)
	}
	closeStore(t, s)
	s = open(t, o)
	for queue, want := range []int{0, 50, 0} {
		if es, _ := s.Recovered(uint64(queue)); len(es) != want {
			t.Errorf("queue %d has %d entries", queue, len(es))
		}
	}
}

// After a crash, a start that ends before RecoveryDone leaves the directory unclean for the next
// start.
func TestUncleanUntilRecoveryDone(t *testing.T) {
	fs := disk.NewMemoryFS()
	o := testOptions(t, "/d")
	o.FS = fs
	s := open(t, o)
	s.RecoveryDone()
	s.Wait(s.End())
	o.FS = fs.Crash(func(n int) int { return n - 1 })
	for _, takesOver := range []bool{false, true} {
		s, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		if !s.Unclean() {
			t.Error("a crash was reported as a clean stop")
		}
		if takesOver {
			s.RecoveryDone()
		}
		closeStore(t, s)
	}
	if s = open(t, o); s.Unclean() {
		t.Error("a clean stop was reported as a crash")
	}
}

// A later release raises the directory's format before it writes a new kind of record. Even if FORMAT does not say so,
// the record is neither a torn write nor damage.
func TestOpenRefusesARecordOfALaterRelease(t *testing.T) {
	fsys, o := disk.NewMemoryFS(), testOptions(t, "/data")
	o.FS = fsys
	s := open(t, o)
	payload := []byte("of a later release")
	s.Enqueue(1, []Entry{{Seq: 1, Pos: s.PutDurable(payload, nil, nil)}})
	s.Wait(s.End())
	fsys = fsys.Crash(func(int) int { return 0 })
	o.FS = fsys
	segment := s.files.path(segmentName(1))
	fsys.Edit(segment, func(b []byte) []byte {
		at := bytes.Index(b, payload) - recordHeaderSize
		putRecordHeader(b[at:], kindCount, 1, len(payload))
		sealRecord(b[at:at+recordHeaderSize+len(payload)], uint32(at))
		return b
	})
	written := bytes.Clone(fsys.Content(segment))
	if _, err := Open(o); !errors.Is(err, rollback.ErrLaterRelease) {
		t.Errorf("open: %v", err)
	}
	if err := repairDir(o, io.Discard); !errors.Is(err, rollback.ErrLaterRelease) {
		t.Errorf("repair: %v", err)
	}
	if !bytes.Equal(fsys.Content(segment), written) {
		t.Error("the segment has changed")
	}
}
