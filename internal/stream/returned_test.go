package stream

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

// takeAway removes a file, or cuts it to a size, and returns the function that puts it back.
func takeAway(fsys *disk.MemoryFS, name string, size int) (putBack func()) {
	content := slices.Clone(fsys.Content(name))
	fsys.Edit(name, func(b []byte) []byte { return b[:max(size, 0)] })
	if size < 0 {
		fsys.Remove(name)
	}
	return func() { writeWhole(fsys, name, content) }
}

func writeWhole(fsys disk.FS, name string, content []byte) {
	f, _ := fsys.Create(name)
	f.WriteAt(content, 0)
	f.Sync()
	f.Close()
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

// directLoss is a way in which a start lacks direct records whose file is put back later.
type directLoss struct {
	size      int  // that is left of the file; -1 removes it
	alone     bool // Options.Alone
	mixed     bool // the tail begins with records that the store has
	published bool // in between
	killed    bool // the node that lacks them
}

func TestDirectRecordsOfASegmentThatIsPutBack(t *testing.T) {
	for _, size := range []int{-1, 0, 200, 9500} {
		for flags := range 16 {
			c := directLoss{size, flags&1 != 0, flags&2 != 0, flags&4 != 0, flags&8 != 0}
			t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) { bothWays(t, c.run) })
		}
	}
}

// run expects each message to return, or at least to be set aside, once.
func (c directLoss) run(t *testing.T, fsys *disk.MemoryFS, o Options) {
	o.Alone = c.alone
	n, l := directTail(t, fsys, o)
	if c.mixed {
		drain()
		n.fillSlowly(l, 10)
	}
	total := l.Stats().EndOffset
	if (l.tail[0].place == 0) != c.mixed || !lastIsDirect(l) {
		t.Fatalf("the tail is %+v", l.tail)
	}
	n.stop()
	name := segmentFiles(fsys)[0]
	content := slices.Clone(fsys.Content(name))
	takeAway(fsys, name, c.size)
	n = n.restart(1)
	n.single(1).Lead(1, 1)
	if c.published {
		n.publish(n.single(1), "new")
	}
	if c.killed {
		n.o = cloned(n.o) // first, because the mover runs on, and no checkpoint is newer than its disk
		fsys = fsys.Kill()
	} else {
		drain()
	}
	n.stop()
	writeWhole(fsys, name, content)
	for round := range 2 {
		n = start(t, fsys, n.o, 1)
		l = n.single(1)
		drain()
		got := slices.Collect(maps.Values(readAll(t, l.Read(0))))
		aside := asideBytes(fsys)
		for offset := range total {
			m := numbered(offset, 1000)
			if !slices.Contains(got, m) && (c.alone && !c.mixed || !bytes.Contains(aside, []byte(m))) {
				t.Fatalf("message %d is lost; the files are %v\n%s", offset, fsys.Names(), &n.lines)
			}
		}
		if slices.Contains(got, "new") != c.published || (n.logged("set aside") > 0) != (round == 0 && len(aside) > 0) {
			t.Fatalf("start %d has %d messages; the files are %v\n%s", round, len(got), fsys.Names(), &n.lines)
		}
		n.stop()
	}
}

func asideBytes(fsys *disk.MemoryFS) (all []byte) {
	for _, name := range fsys.Names() {
		if strings.Contains(name, store.DamagedDir) {
			all = append(all, fsys.Content(name)...)
		}
	}
	return all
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
