package stream

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/disk"
	"amqpd/store"
)

// takeAway removes a file, or cuts it to a size, and returns the function that puts it back.
func takeAway(fsys *disk.MemoryFS, name string, size int) (putBack func()) {
	content := slices.Clone(fsys.Content(name))
	fsys.Edit(name, func(b []byte) []byte { return b[:max(size, 0)] })
	if size < 0 {
		fsys.Remove(name)
	}
	return func() {
		f, _ := fsys.Create(name)
		f.WriteAt(content, 0)
		f.Sync()
		f.Close()
	}
}

func TestASegmentThatIsPutBackReturnsItsMessages(t *testing.T) {
	for _, segments := range [][]int{{0}, {1}, {2}, {0, 1, 2}} {
		for _, size := range []int{-1, 0, 4000} {
			for published := range 2 {
				t.Run(fmt.Sprint(segments, size, published), func(t *testing.T) {
					bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) { putBack(t, fsys, o, segments, size, published) })
				})
			}
		}
	}
}

func putBack(t *testing.T, fsys *disk.MemoryFS, o Options, segments []int, size, published int) {
	n := start(t, fsys, o)
	threeSegments(n)
	n.stop()
	var undo []func()
	files := segmentFiles(fsys)
	for _, i := range segments {
		undo = append(undo, takeAway(fsys, files[i], size))
	}
	n = n.restart(1)
	n.single(1).Lead(1, 1)
	for range published {
		n.publish(n.single(1), "new")
	}
	drain()
	n.stop()
	for _, f := range undo {
		f()
	}
	for range 2 {
		n = n.restart(1)
		l, want := n.single(1), 30+published
		if got := len(readAll(t, l.Read(0))); got != want || l.Stats().Messages != uint64(want) || n.logged("level=ERROR") > 0 {
			t.Fatalf("%d messages are read; %+v\n%s", got, l.Stats(), &n.lines)
		}
		drain()
	}
}

func TestDirectRecordsOfASegmentThatIsPutBackAreSetAside(t *testing.T) {
	for _, size := range []int{-1, 0, 1} { // missing, empty, or with one byte after its head
		for published := range 2 {
			t.Run(fmt.Sprint(size, published), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { putBackDirect(t, size, published) })
			})
		}
	}
}

func putBackDirect(t *testing.T, size, published int) {
	fsys := disk.NewMemoryFS()
	n, l := directTail(t, fsys, Options{checkpoint: &memoryCheckpoint{}})
	n.stop()
	if size > 0 {
		size += int(l.last().start)
	}
	undo := takeAway(fsys, segmentFiles(fsys)[0], size)
	n = n.restart(1)
	for range published {
		n.single(1).Lead(1, 1)
		n.publish(n.single(1), "new")
		drain()
	}
	n.stop()
	undo()
	n.restart(1)
	if !slices.ContainsFunc(fsys.Names(), func(name string) bool {
		return strings.Contains(name, store.DamagedDir) && bytes.Contains(fsys.Content(name), []byte(numbered(9, 1000)))
	}) {
		t.Errorf("the files are %v", fsys.Names())
	}
}

func TestNothingIsCommittedIntoARemovedSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, l := directTail(t, disk.SystemFS{}, Options{Dir: t.TempDir()})
		os.RemoveAll(l.set.files.folder(1))
		n.fill(l, 1, 1000)
		if got := l.Stats().Messages; got != 10 || n.failure() == nil {
			t.Errorf("%d messages are committed, and the failure is %v", got, n.failure())
		}
	})
}

func TestNothingIsMovedIntoARemovedSegment(t *testing.T) {
	bothWays(t, func(t *testing.T, _ *disk.MemoryFS, o Options) {
		o.Dir, o.limits = t.TempDir(), &smallLimits
		n := start(t, disk.SystemFS{}, o)
		l := n.single(1)
		n.fill(l, 2, 1000)
		drain()
		expectOffsets(t, l, 0, 2) // leaves the file open
		n.fillSlowly(l, 3)
		os.RemoveAll(l.set.files.folder(1))
		drain()
		expectOffsets(t, l, 2, 5)
		expectOffsets(t, n.restart(1).single(1), 2, 5)
	})
}

func TestAReaderWaitsForASegmentThatHasJustGoneMissing(t *testing.T) {
	for absence, want := range map[time.Duration]int{badGrace / 2: 30, 2 * badGrace: 20} {
		synctest.Test(t, func(t *testing.T) {
			fsys := disk.NewMemoryFS()
			l := threeSegments(start(t, fsys, Options{}))
			l.set.files.closeIdle(0)
			defer time.AfterFunc(absence, takeAway(fsys, segmentFiles(fsys)[1], -1)).Stop()
			if got := offsetsOf(t, l.Read(0)); len(got) != want {
				t.Errorf("after %v the reader gets %v", absence, got)
			}
			reported := l.ReadError()
			time.Sleep(failureAge)
			if !strings.Contains(reported, "is missing") || l.ReadError() != "" {
				t.Errorf("the read error is %q, and later %q", reported, l.ReadError())
			}
		})
	}
}
