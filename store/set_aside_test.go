package store

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
)

// setAsideBytes returns the contents of DamagedDir.
func setAsideBytes(m *disk.MemoryFS) (all []byte) {
	for _, name := range m.Names() {
		if strings.Contains(name, "/"+DamagedDir+"/") {
			all = append(all, m.Content(name)...)
		}
	}
	return all
}

func settleAll(s *Store, queue uint64, entries []Entry) {
	for _, e := range entries {
		s.Settle(queue, []Range{{e.Seq, e.Seq}})
		s.Release(e.Pos)
	}
}

// plainBacklog returns a stopped store with one queue, and the path of its first segment.
func plainBacklog(t *testing.T) (m *disk.MemoryFS, entries []Entry, first string) {
	m = disk.NewMemoryFS()
	s := reopenAll(t, sortOptions(t, m))
	entries = interleave(s, 1, 1, 10_000)[0]
	closeStore(t, s)
	return m, entries, "/data/log/" + segmentName(1)
}

// A corrupt message is set aside once, and pins its segment only until it is dropped.
func TestSetAside_CorruptMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, entries, first := plainBacklog(t)
		flip(m, first, int(entries[0].Pos.offset())+100, 1)
		s := reopenAll(t, sortOptions(t, m))
		settleAll(s, 1, entries[2:])
		time.Sleep(time.Minute)
		if lost := deliver(t, s, entries[:2]); len(lost) != 1 || m.Content(first) == nil {
			t.Fatalf("lost %v; files %v", lost, m.Names())
		}
		settleAll(s, 1, entries[:1])
		time.Sleep(time.Minute)
		if n := len(setAsideBytes(m)); n != recordHeaderSize+10_000 || m.Content(first) != nil {
			t.Errorf("%d bytes were set aside; files %v", n, m.Names())
		}
	})
}

// A bad block gets some time. Its file is then never reused, even after a restart.
func TestSetAside_BadBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, entries, first := plainBacklog(t)
		s, began := reopenAll(t, sortOptions(t, withBadBlock(m, first, 5000))), time.Now()
		if lost := deliver(t, s, entries); len(lost) != 1 || time.Since(began) < damageGrace {
			t.Errorf("lost %v after %v", lost, time.Since(began))
		}
		closeStore(t, s)
		settleAll(reopenAll(t, sortOptions(t, m)), 1, entries)
		time.Sleep(time.Minute)
		if m.Content(first) != nil || !bytes.Contains(setAsideBytes(m), fixtureBody(entries[0])) {
			t.Errorf("files %v", m.Names())
		}
	})
}

func TestFileIsMissingForAMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, entries, first := plainBacklog(t)
		s := reopenAll(t, sortOptions(t, m))
		_ = m.Rename(first, "/elsewhere") // it exists
		time.AfterFunc(damageGrace/2, func() { _ = m.Rename("/elsewhere", first) })
		if lost := deliver(t, s, entries); len(lost) > 0 {
			t.Errorf("lost %v", lost)
		}
	})
}

// With both files of a run destroyed, the carried messages are counted and their bytes are kept.
func TestSetAside_LostIndex(t *testing.T) {
	x := newReadFixture(t)
	for _, name := range x.stopped.Names() {
		if strings.Contains(name, runSuffix) {
			flip(x.stopped, name, 40, 1)
		}
	}
	s, lost := x.start(t, readOptions(t, x.stopped), fixtureQueues)
	for queue := range x.queues {
		entries, _ := s.Recovered(queue)
		settleAll(s, queue, entries)
	}
	closeStore(t, s)
	if len(lost) == 0 || s.Missing() != len(lost) || !bytes.Contains(setAsideBytes(x.stopped), body(int(lost[0]), 1500)) {
		t.Errorf("%d messages are lost, %d counted; files %v", len(lost), s.Missing(), x.stopped.Names())
	}
}

// Damage in the spill file costs only the messages that share a checksum with it.
func TestSpill_DamageSparesOtherBlocks(t *testing.T) {
	m := disk.NewMemoryFS()
	s := reopenAll(t, readOptions(t, m))
	entries := spillSome(t, s)
	flip(m, "/data/"+spillName, 6*spillBlock, 1)
	if lost := deliver(t, s, entries); len(lost) != 3 {
		t.Errorf("lost %v", lost)
	}
}

// A check reads a sorted file in a few large reads.
func TestCheck_ReadsSortedFilesSequentially(t *testing.T) {
	var reads atomic.Int32
	o := sortOptions(t, &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
		if op.Kind == disk.OpRead {
			reads.Add(1)
		}
		return nil
	}})
	s := reopenAll(t, o)
	interleave(s, 50, 1, 1000)
	closeStore(t, s)
	reads.Store(0)
	if err := checkDir(o, io.Discard); err != nil || s.Stats().Sorted == 0 || reads.Load() > 60 {
		t.Errorf("%d reads of %d sorted bytes: %v", reads.Load(), s.Stats().Sorted, err)
	}
}

// Nothing is confirmed into a file that has lost its name, and what was confirmed before survives.
func TestOpenSegmentLosesItsName(t *testing.T) {
	for name, harm := range map[string]func(path string) error{
		"removed": os.Remove,
		"rotated": func(path string) error {
			return errors.Join(os.Rename(path, path+".1"), os.WriteFile(path, nil, 0o600))
		},
	} {
		o := testOptions(t, t.TempDir())
		o.Fatal = func(error) {}
		s, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		s.Enqueue(1, []Entry{{Pos: s.PutDurable([]byte("before"), nil, nil)}})
		s.Wait(s.End())
		if err := harm(s.files.path(segmentName(1))); err != nil {
			t.Fatal(err)
		}
		s.PutDurable([]byte("after"), nil, nil)
		end := s.End()
		s.Wait(end)
		if err := s.Close(); err == nil || s.Durable() >= end {
			t.Errorf("%s: durable to %d of %d: %v", name, s.Durable(), end, err)
		}
		s = open(t, o)
		if entries, _ := s.Recovered(1); len(entries) != 1 || read(t, s, entries[0].Pos) != "before" {
			t.Errorf("%s: recovered %v", name, entries)
		}
	}
}

// The messages that an idle node could not confirm do not appear after its restart either.
func TestOpenSegmentLosesItsName_WhileIdle(t *testing.T) {
	o := testOptions(t, t.TempDir())
	o.Fatal = func(error) {}
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(o)
		if err != nil {
			t.Fatal(err)
		}
		put := func(seq uint64) {
			s.Enqueue(1, []Entry{{Seq: seq, Pos: s.PutDurable([]byte("message"), nil, nil)}})
			s.Wait(s.End())
		}
		put(0)
		time.Sleep(10 * time.Second)
		if err := os.Remove(s.files.path(segmentName(1))); err != nil {
			t.Error(err)
		}
		put(1)
		if s.Close() == nil {
			t.Error("the store has not failed")
		}
	})
	if entries, _ := open(t, o).Recovered(1); len(entries) != 1 || entries[0].Seq != 0 {
		t.Errorf("recovered %v", entries)
	}
}

// lateRemovalFS has segments that, once armed, are removed during a sync. From then on their
// syncs return the armed error.
type lateRemovalFS struct {
	disk.SystemFS
	armed *atomic.Pointer[error]
}

type lateRemovalFile struct {
	disk.File
	disk.NameChecker
	path  string
	armed *atomic.Pointer[error]
}

func (fs lateRemovalFS) Open(path string) (disk.File, error) {
	f, err := fs.SystemFS.Open(path)
	if err != nil || filepath.Ext(path) != segmentSuffix {
		return f, err
	}
	return lateRemovalFile{f, f.(disk.NameChecker), path, fs.armed}, nil
}

func (f lateRemovalFile) Sync() error {
	result := f.armed.Load()
	switch {
	case result == nil:
		return f.File.Sync()
	case f.LostName():
		return *result
	}
	return errors.Join(os.Remove(f.path), *result)
}

// The name is checked after the sync, and a commit that fails for another reason writes back too.
func TestOpenSegmentLosesItsName_DuringACommit(t *testing.T) {
	for name, result := range map[string]error{"slow": nil, "failing": syscall.EIO, "full until the stop": syscall.ENOSPC} {
		t.Run(name, func(t *testing.T) {
			var armed atomic.Pointer[error]
			o := testOptions(t, t.TempDir())
			o.FS, o.Fatal = lateRemovalFS{armed: &armed}, func(error) {}
			s, err := Open(o)
			if err != nil {
				t.Fatal(err)
			}
			s.Enqueue(1, []Entry{{Pos: s.PutDurable([]byte("before"), nil, nil)}})
			s.Wait(s.End())
			armed.Store(&result)
			s.PutDurable([]byte("after"), nil, nil)
			end := s.End()
			s.committer.kick()
			s.committer.waitUntil(func() bool { return s.committer.shortage.Load() != nil })
			err = s.Close()
			if err == nil || s.Durable() >= end {
				t.Errorf("durable to %d of %d: %v", s.Durable(), end, err)
			}
			armed.Store(nil)
			entries, _ := open(t, o).Recovered(1)
			if len(entries) != 1 {
				t.Errorf("recovered %v", entries)
			}
		})
	}
}

// A release that knows no copies leaves them behind, and may give their numbers to new runs.
func TestCopyOfAnotherRunIsNoDamage(t *testing.T) {
	x := newReadFixture(t)
	s, _ := x.start(t, readOptions(t, x.stopped.Kill()), fixtureQueues)
	s.compactor.mu.Lock()
	r := s.compactor.runs[0]
	s.compactor.mu.Unlock()
	x.stopped.Edit(s.files.path(r.copyName()), func(b []byte) []byte {
		h, n := parseBlockHeader(b)
		b[blockHeaderSize]++ // its first segment
		sealBlock(b[:blockHeaderSize+n], h)
		return b
	})
	s, lost := x.start(t, readOptions(t, x.stopped), fixtureQueues)
	if len(lost) > 0 || len(s.Damage()) > 0 {
		t.Errorf("lost %v; damage %v", lost, s.Damage())
	}
	if !bytes.Equal(x.stopped.Content(s.files.path(r.copyName())), x.stopped.Content(s.files.path(r.name()))) {
		t.Error("the copy was not replaced")
	}
}

// The sealer and the committer may both fail.
func TestOpenSegmentLosesItsName_IsWrittenBackOnce(t *testing.T) {
	o := testOptions(t, t.TempDir())
	o.Fatal = func(error) {}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	s.PutDurable([]byte("message"), nil, nil)
	s.Wait(s.End())
	c, path := s.committer, s.files.path(segmentName(1))
	c.mu.Lock()
	removal := os.Remove(path)
	c.failWrite(syscall.EIO)
	first, missing := os.Stat(path)
	c.failWrite(c.checkName())
	second, _ := os.Stat(path)
	c.mu.Unlock()
	err = s.Close()
	if removal != nil || missing != nil || !os.SameFile(first, second) || !errors.Is(err, syscall.EIO) {
		t.Errorf("removal: %v, first attempt: %v, same file: %t, closing: %v", removal, missing, os.SameFile(first, second), err)
	}
}
