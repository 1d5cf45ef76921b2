package stream

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/store"
)

func TestChunksHaveLimits(t *testing.T) {
	n := start(t, disk.NewMemoryFS(), Options{})
	l := n.single(1)
	n.publish(l, make([]string, chunkBytes/4+1)...)
	n.write(l, func(w *Writer) {
		for i, size := range []int{150 << 10, 150 << 10, 2 << 20} {
			w.SetSequence("p", uint64(i))
			w.Add(plain(strings.Repeat("x", size)))
		}
	})
	var got []string
	r := l.Read(0)
	defer r.Done()
	for record, _ := r.Next(); record != nil; record, _ = r.Next() {
		got = append(got, fmt.Sprint(record.messages()))
		eachUpdate(record.updates(), func(_ operation, _ table, name []byte, seq uint64) { got = append(got, fmt.Sprint(string(name), seq)) })
	}
	if want := "64512 1 1 p0 1 p1 1 p2"; strings.Join(got, " ") != want {
		t.Errorf("the chunks are %v, want %s", got, want)
	}
}

func TestAppendsDoNotAllocate(t *testing.T) {
	fsys := disk.NewMemoryFS()
	fsys.Steady()
	n := start(t, fsys, Options{})
	l, e := n.set.Load().Log(1), &sampleEntries()[1]
	if allocations := testing.AllocsPerRun(500, func() {
		n.w.Begin(l, n.store, 1)
		for range 3 {
			seq, _ := n.w.Sequence("producer")
			n.w.SetSequence("producer", seq+1)
			n.w.Add(e)
		}
		n.w.End()
	}); allocations > 0 {
		t.Errorf("%v allocations for a chunk", allocations)
	}
	if seq, _ := l.Sequence("producer"); seq != 3*501 {
		t.Errorf("the sequence is %d", seq)
	}
}

func TestATransactionCoversSeveralStreams(t *testing.T) {
	n := start(t, disk.NewMemoryFS(), Options{})
	logs := []*Log{n.single(1), n.single(2)}
	group := n.store.Begin()
	for _, l := range logs {
		n.w.Begin(l, group, 1)
		n.w.Add(plain("0"))
		n.w.End()
	}
	group.End()
	for _, l := range logs {
		expectOffsets(t, l, 0, 0)
		n.flush(l)
		expectOffsets(t, l, 0, 1)
	}
}

func TestWatchersWakeAtTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, disk.NewMemoryFS(), Options{})
		l := n.set.Load().Log(1)
		var woken [4]atomic.Int32
		var watchers [4]Watcher
		for i := range watchers {
			watchers[i].Wake = func() { woken[i].Add(1) }
			l.Watch(&watchers[i], 9)
			l.Watch(&watchers[i], uint64(i))
		}
		l.Unwatch(&watchers[1])
		expect := func(want string) {
			t.Helper()
			synctest.Wait()
			if got := fmt.Sprint(woken[0].Load(), woken[1].Load(), woken[2].Load(), woken[3].Load()); got != want {
				t.Fatalf("the watchers were woken %s times, want %s", got, want)
			}
		}
		n.publish(l, "0")
		expect("0 0 0 0")
		l.Allow(Unlimited)
		expect("1 0 0 0")
		n.w.Begin(l, n.store, 1)
		n.w.Add(plain("1"))
		n.w.Add(plain("2"))
		n.w.End()
		l.Logged() // no time passes, so the sync is the one that Logged asks for
		expect("1 0 1 0")
		if l.Watch(&watchers[0], 2) {
			t.Error("Watch waits for a committed offset")
		}
		l.Delete()
		expect("1 0 1 1")
	})
}

func TestRetentionBySize(t *testing.T) {
	bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
		n := start(t, fsys, o)
		l := n.single(1)
		slow, replica := l.Read(0), l.Records(1)
		l.Configure(Retention{MaxBytes: 30_000, MaxAge: -1, SegmentBytes: 10_000})
		n.write(l, func(w *Writer) { w.SetSequence("producer", 7); w.StoreOffset("group", 3) })
		n.fill(l, 95, 1000)
		synctest.Wait()
		expectOffsets(t, l, 70, 95)
		if _, err := replica.Next(); !errors.Is(err, ErrRetained) {
			t.Errorf("an overtaken replica gets %v", err)
		}
		if got := len(readAll(t, slow)); got != 25 || n.set.Load().Stats().Overtaken != 1 {
			t.Errorf("an overtaken reader gets %d messages; %+v", got, n.set.Load().Stats())
		}
		l.Configure(Retention{MaxBytes: 0, MaxAge: -1, SegmentBytes: 10_000})
		drain()
		if files := segmentFiles(fsys); len(files) != 1 {
			t.Errorf("the files are %v", files)
		}
		l = n.restart(1).single(1)
		expectOffsets(t, l, 90, 95)
		if producers, offsets := l.Tracked(); producers["producer"] != 7 || offsets["group"] != 3 {
			t.Errorf("retention has left %v and %v", producers, offsets)
		}
	})
}

func TestRetentionByAgeEmptiesAQuietStream(t *testing.T) {
	bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
		n := start(t, fsys, o)
		l := n.single(1)
		l.Configure(Retention{MaxBytes: -1, MaxAge: 20_000, SegmentBytes: -1})
		n.fill(l, 3, 10)
		time.Sleep(time.Until(time.UnixMilli(l.Deadline())))
		l.Tick(n.store, time.Now().UnixMilli())
		n.flush(l)
		time.Sleep(15 * time.Second)
		expectOffsets(t, l, 0, 3)
		time.Sleep(time.Second)
		if s := l.Stats(); s.Messages != 0 || s.FirstOffset != 3 || l.Deadline() != 0 {
			t.Fatalf("after 21 s: %+v, deadline %d", s, l.Deadline())
		}
		drain()
		n = start(t, fsys.Crash(func(int) int { return 0 }), o, 1)
		n.single(1).Configure(Retention{MaxBytes: -1, MaxAge: 20_000, SegmentBytes: -1})
		n.fill(n.single(1), 1, 10)
		synctest.Wait()
		expectOffsets(t, n.single(1), 3, 4)
	})
}

func TestOffsetsJumpOnceForEachLoss(t *testing.T) {
	bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
		n := start(t, fsys, o)
		n.write(n.single(1), func(w *Writer) { w.SkipTo(5) })
		for _, jumps := range []uint32{0, 2, 2} {
			l := n.single(1)
			l.Lead(1, jumps)
			n.publish(l, "x")
			drain()
			n = n.restart(1)
		}
		l := n.single(1)
		want := []uint64{5, 2*jumpSize + 6, 2*jumpSize + 7}
		if got := slices.Sorted(maps.Keys(readAll(t, l.Read(0)))); !slices.Equal(got, want) {
			t.Errorf("the offsets are %v, want %v", got, want)
		}
		if s := l.Stats(); s.FirstOffset != 5 || s.Messages != 3 || l.Between(100, want[2]) != 1 {
			t.Errorf("%+v, and %d messages from inside the jump", s, l.Between(100, want[2]))
		}
	})
}

func TestTheLongestUnusedNameIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, disk.NewMemoryFS(), Options{checkpoint: &memoryCheckpoint{}})
		l := n.single(1)
		n.write(l, func(w *Writer) {
			for i := range maxNames {
				w.StoreOffset(fmt.Sprint(i), 1)
			}
			w.StoreOffset("0", 2)
		})
		drain()
		n = n.restart(1)
		l = n.single(1)
		n.write(l, func(w *Writer) { w.StoreOffset("new", 3) })
		if _, all := l.Tracked(); len(all) != maxNames || all["0"] != 2 || all["1"] != 0 || n.logged("forgets") != 1 {
			t.Errorf("%d names; 0 has %d, and 1 has %d\n%s", len(all), all["0"], all["1"], &n.lines)
		}
	})
}

// copyRecords gives a replica the records that it lacks.
func copyRecords(t *testing.T, from *Log, n *node, to *Log) {
	t.Helper()
	r := from.Records(to.End())
	defer r.Done()
	for to.End() < from.End() {
		record, err := r.Next()
		if err == nil {
			err = to.Take(n.store, record)
		}
		if err != nil {
			t.Fatal(err)
		}
		if to.Take(n.store, record) == nil {
			t.Fatal("a record was taken twice")
		}
	}
	n.flush(to)
}

func TestAReplicaBeginsAtTheFirstSegment(t *testing.T) {
	bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
		leader := start(t, disk.NewMemoryFS(), Options{})
		l := leader.single(1)
		l.Lead(4, 0)
		l.Configure(Retention{MaxBytes: 30_000, MaxAge: -1, SegmentBytes: 10_000})
		leader.write(l, func(w *Writer) { w.SetSequence("producer", 7) })
		leader.fill(l, 45, 1000)
		drain()
		head, err := l.Head()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := start(t, fsys, o).set.Load().Create(9, head); err != nil {
			t.Fatal(err)
		}
		fsys = fsys.Crash(func(int) int { return 0 })
		n := start(t, fsys, o, 9)
		copyRecords(t, l, n, n.single(9))
		drain()
		replica := n.restart(9).single(9)
		expectOffsets(t, replica, 20, 45)
		if seq, _ := replica.Sequence("producer"); seq != 7 || replica.Stats() != l.Stats() || !slices.Equal(replica.Epochs(), l.Epochs()) {
			t.Errorf("sequence %d, %+v, %v; the leader has %+v, %v", seq, replica.Stats(), replica.Epochs(), l.Stats(), l.Epochs())
		}
	})
}

func TestDeletedReplicasLeaveNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, saved := disk.NewMemoryFS(), &memoryCheckpoint{}
		n := start(t, fsys, Options{checkpoint: saved})
		for number := range uint64(3) {
			n.fill(n.single(number), 3, 10)
		}
		drain()
		l := n.single(0)
		r := l.Read(0)
		if _, err := r.Next(); err != nil {
			t.Fatal(err)
		}
		n.fill(l, 1, 10)
		l.Delete()
		n.publish(l, "late")
		n.single(1).SetAside()
		if _, err := r.Next(); !errors.Is(err, ErrDeleted) {
			t.Errorf("a reader gets %v", err)
		}
		drain()
		if s := n.set.Load(); s.Stats() != (SetStats{Replicas: 1}) || len(s.files.cache) > 0 {
			t.Errorf("%+v, %d open files", s.Stats(), len(s.files.cache))
		}
		n.restart() // without the last replica
		drain()
		if files := segmentFiles(fsys); len(files) != 1 || !strings.Contains(files[0], "/1.aside/") || len(saved.clone().pairs) > 0 {
			t.Errorf("the files are %v, and the checkpoint has %d replicas", files, len(saved.clone().pairs))
		}
	})
}

func TestClearRemovesStreams(t *testing.T) {
	for _, fsys := range []disk.FS{disk.NewMemoryFS(), disk.SystemFS{}} {
		synctest.Test(t, func(t *testing.T) {
			n := start(t, fsys, Options{Dir: t.TempDir()})
			n.fill(n.single(1), 1, 10)
			drain()
			n.stop()
			if err := store.Clear(fsys, n.dir); err != nil {
				t.Fatal(err)
			}
			if names, _ := fsys.List(n.dir); slices.Contains(names, store.StreamsDir) {
				t.Errorf("%T has %v left", fsys, names)
			}
		})
	}
}

// While segments cannot be written, messages are still confirmed and read, until publishers are throttled.
func TestAFullDiskThrottles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		full.Store(true)
		n := start(t, &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
			if full.Load() && op.Kind == disk.OpSync && strings.HasSuffix(op.Name, segmentSuffix) {
				return syscall.ENOSPC
			}
			return nil
		}}, Options{limits: &smallLimits})
		l := n.single(1)
		n.fill(l, 22, 50_000)
		var passed atomic.Bool
		go func() { n.set.Load().Throttle(); passed.Store(true) }()
		drain()
		expectOffsets(t, l, 0, 22)
		if passed.Load() || n.logged("cannot be written") != 1 || n.failure() != nil {
			t.Fatalf("passed %t, failure %v\n%s", passed.Load(), n.failure(), &n.lines)
		}
		full.Store(false)
		drain()
		expectOffsets(t, l, 0, 22)
		if s := n.set.Load().Stats(); !passed.Load() || s.TailBytes != 0 {
			t.Errorf("passed %t, %+v", passed.Load(), s)
		}
	})
}

func TestManyStreamsShareFewDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := &countingFS{FS: disk.NewMemoryFS()}
		n := start(t, fsys, Options{limits: &smallLimits})
		const streams = idleFiles + 50
		for number := range uint64(streams) {
			n.fill(n.single(number), 1, int(smallLimits.write))
		}
		synctest.Wait()
		if open := fsys.open.Load(); open != int64(fitDescriptors(heldFiles)) {
			t.Errorf("the mover has %d files open", open)
		}
		drain()
		for number := range uint64(streams) {
			expectOffsets(t, n.single(number), 0, 1)
		}
		if open := fsys.open.Load(); open != int64(fitDescriptors(idleFiles)) {
			t.Errorf("readers have left %d files open", open)
		}
		if n.stop(); fsys.open.Load() != 0 {
			t.Errorf("%d files are open after Close", fsys.open.Load())
		}
	})
}

// countingFS counts the open segment files and the bytes read from them.
type countingFS struct {
	disk.FS
	open, read atomic.Int64
}

type countedFile struct {
	disk.File
	fs *countingFS
}

func (c *countingFS) Open(name string) (disk.File, error)   { return c.count(name, c.FS.Open) }
func (c *countingFS) Create(name string) (disk.File, error) { return c.count(name, c.FS.Create) }

func (c *countingFS) count(name string, open func(string) (disk.File, error)) (disk.File, error) {
	f, err := open(name)
	if err != nil || !strings.HasSuffix(name, segmentSuffix) {
		return f, err
	}
	c.open.Add(1)
	return countedFile{f, c}, nil
}

func (f countedFile) Close() error {
	f.fs.open.Add(-1)
	return f.File.Close()
}

func (f countedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	f.fs.read.Add(int64(n))
	return n, err
}
