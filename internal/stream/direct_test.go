package stream

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/testseed"
	"amqpd/store"
)

// directLimits make a stream busy with one message of 1,000 bytes in each commit, and let its tail grow.
var directLimits = func() limits {
	l := smallLimits
	l.busy, l.write, l.sync = 1000, 1000, 1<<20
	return l
}()

// fillSlowly is fill with messages of 1,000 bytes, and lets the mover finish after each.
func (n *node) fillSlowly(l *Log, chunks int) {
	for range chunks {
		n.fill(l, 1, 1000)
		synctest.Wait()
	}
}

func lastIsDirect(l *Log) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.tail) > 0 && l.tail[len(l.tail)-1].place != 0
}

// directTail gives replica 1 ten messages, of which all but the first are direct and in the tail.
func directTail(t *testing.T, fsys disk.FS, o Options) (*node, *Log) {
	o.limits = &directLimits
	n := start(t, fsys, o)
	l := n.single(1)
	if n.fillSlowly(l, 10); !lastIsDirect(l) {
		t.Fatal("the stream is not written directly")
	}
	return n, l
}

// counting returns a disk that adds up the sizes of one kind of operation.
func counting(fsys disk.FS, kind disk.OpKind, sum *atomic.Int64) disk.FS {
	return &disk.FaultyFS{FS: fsys, Before: func(op disk.Op) error {
		if op.Kind == kind {
			sum.Add(int64(op.Len))
		}
		return nil
	}}
}

func TestBusyStreamsAreWrittenOnce(t *testing.T) {
	for _, c := range []struct{ streams, size int }{{1, 50_000}, {3, 100}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var written [2]atomic.Int64
				leader := start(t, counting(disk.NewMemoryFS(), disk.OpWrite, &written[0]), Options{})
				follower := start(t, counting(disk.NewMemoryFS(), disk.OpWrite, &written[1]), Options{})
				batch := slices.Repeat([]string{numbered(0, c.size)}, 200_000/c.size)
				for i := range 50 * c.streams {
					number := uint64(1 + i%c.streams)
					l, replica := leader.single(number), follower.set.Load().Log(number)
					leader.publish(l, batch...)
					replica.Allow(replica.End()) // a follower's commit lags
					record, _ := fetchFrom(l)(number, replica.End())
					if err := replica.Take(follower.store, record); err != nil {
						t.Fatal(err)
					}
					follower.flush(replica)
					synctest.Wait()
				}
				drain()
				for i := range written {
					if times := float64(written[i].Load()) / float64(leader.set.Load().Appended()); times > 1.3 {
						t.Errorf("node %d has written the records %.2f times", i, times)
					}
				}
			})
		})
	}
}

func TestWhichStreamsAreBusy(t *testing.T) {
	for name, c := range map[string]struct {
		records        int // in a commit
		size, messages uint32
		was, want      bool
	}{
		"batches":                    {1, 100_000, 100, false, true},
		"many publishers":            {200, 1000, 1, false, true},
		"tiny records":               {1000, 150, 1, true, false},
		"one confirm at a time":      {1, 100_000, 1, true, false},
		"one huge message at a time": {1, 1 << 20, 1, false, true},
		"moderate":                   {1, 40_000, 10, false, false},
		"moderate after a peak":      {1, 40_000, 10, true, true},
		"quiet after a peak":         {1, 1000, 10, true, false},
	} {
		d := load{busy: c.was}
		for range 100 {
			for range c.records {
				d.add(&item{size: c.size, messages: c.messages})
			}
			d.commit(defaultLimits.busy)
		}
		if d.busy != c.want {
			t.Errorf("%s: busy is %v", name, d.busy)
		}
	}
}

// switching takes replica 1 through every change between the two ways of writing, until the disk fails. Behind each
// message it sets the delivery mark of queue 2 to their number, as a dead letter is settled behind its copy.
func switching(n *node, confirmed *atomic.Uint64) (ways string) {
	l := n.set.Load().Log(1)
	l.Configure(Retention{-1, -1, 9000})
	add := func(to Appender, message string) {
		n.w.Begin(l, to, time.Now().UnixMilli())
		n.w.Add(plain(message))
		n.w.End()
		ways += map[bool]string{false: "s", true: "D"}[lastIsDirect(l)]
	}
	for offset := uint64(0); offset < 22 && n.failure() == nil; offset++ {
		switch offset {
		case 6, 18:
			drain()
		case 12:
			position := l.End()
			add(n.store, strings.Repeat("cut", 3000))
			n.flush(l)
			_ = l.Cut(n.store, position)
			l.Lead(1, 0)
		}
		if offset == 3 {
			group := n.store.Begin()
			add(group, numbered(offset, 1000))
			group.End()
		} else {
			add(n.store, numbered(offset, 1000))
		}
		n.store.Delivered(2, offset+1)
		if n.flush(l); n.failure() == nil {
			confirmed.Store(offset + 1)
		}
		l.Allow(l.End())
		synctest.Wait()
	}
	drain()
	return ways
}

// expectSurvivors starts a node on what switching has left, and goes on writing.
func expectSurvivors(t *testing.T, fsys *disk.MemoryFS, saved checkpoint, confirmed uint64) {
	t.Helper()
	st, err := store.Open(store.Options{Dir: "/data", FS: fsys.Kill(), SegmentSize: 256 << 10, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	confirmed = max(confirmed, st.DeliveredUpTo(2))
	st.Close()
	n := start(t, fsys, Options{checkpoint: saved, limits: &directLimits}, 1)
	l := n.set.Load().Log(1)
	if last, _ := fetchFrom(l)(1, l.End()-1); bytes.Contains(last, []byte("cutcut")) {
		if err := l.Cut(n.store, l.End()-1); err != nil {
			t.Fatal(err)
		}
	}
	end := n.single(1).Stats().EndOffset
	if end < confirmed || len(n.lost) > 0 {
		t.Fatalf("%d of %d confirmed messages are left\n%s", end, confirmed, &n.lines)
	}
	n.fillSlowly(l, 3)
	drain()
	n.stop()
	n = start(t, fsys, Options{}, 1)
	defer n.stop()
	expectOffsets(t, n.single(1), 0, end+3)
	if got, want := n.single(1).Stats(), l.Stats(); got != want {
		t.Fatalf("without the checkpoint the statistics are %+v, want %+v", got, want)
	}
}

func TestDirect_CrashAtEveryOperation(t *testing.T) {
	random := testseed.New()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var checks []func()
		var confirmed atomic.Uint64
		memory, saved := disk.NewMemoryFS(), &memoryCheckpoint{}
		n := start(t, &disk.FaultyFS{FS: memory, Before: func(op disk.Op) error {
			mu.Lock()
			defer mu.Unlock()
			if count, then := confirmed.Load(), saved.clone(); count > 0 && op.Kind.Changes() {
				for _, image := range []*disk.MemoryFS{memory.Kill(), memory.Crash(random.IntN), memory.Crash(func(int) int { return 0 })} {
					checks = append(checks, func() { expectSurvivors(t, image, then.clone(), count) })
				}
			}
			return nil
		}}, Options{checkpoint: saved, limits: &directLimits})
		if ways := switching(n, &confirmed); strings.Count(ways, "Ds") < 4 {
			t.Fatalf("the records went these ways: %s", ways)
		}
		n.stop()
		for i := 0; i < len(checks); i += stride(1) {
			checks[i]()
		}
	})
}

func TestDirect_ErrorAtEveryOperation(t *testing.T) {
	random := testseed.New()
	for _, fault := range []error{syscall.ENOSPC, syscall.EIO} {
		for at, reached := int64(1), true; reached; at += int64(stride(1)) {
			synctest.Test(t, func(t *testing.T) {
				var operations atomic.Int64
				var confirmed atomic.Uint64
				memory := disk.NewMemoryFS()
				n := start(t, &disk.FaultyFS{FS: memory, Before: func(op disk.Op) error {
					if op.Kind.Changes() && strings.HasSuffix(op.Name, segmentSuffix) && operations.Add(1) == at {
						return fault
					}
					return nil
				}}, Options{limits: &directLimits})
				switching(n, &confirmed)
				if reached = operations.Load() >= at; (n.failure() != nil) != (reached && !isShortage(fault)) {
					t.Fatalf("%v at operation %d: the store's failure is %v", fault, at, n.failure())
				}
				expectSurvivors(t, memory.Crash(random.IntN), nil, confirmed.Load())
			})
		}
	}
}

func TestDirect_CutRecordsDoNotReturn(t *testing.T) {
	bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
		o.limits = &directLimits
		n := start(t, fsys, o)
		l := n.set.Load().Log(1)
		l.Allow(6)
		if n.fillSlowly(l, 10); !lastIsDirect(l) || l.Cut(n.store, 6) != nil {
			t.Fatal("no direct record was cut")
		}
		drain()
		expectOffsets(t, n.restart(1).restart(1).single(1), 0, 5)
	})
}

func TestDirect_Damage(t *testing.T) {
	inSegment := func(edit func([]byte) []byte) func(*disk.MemoryFS, *Log) {
		return func(fsys *disk.MemoryFS, _ *Log) { damage(fsys, 0, edit) }
	}
	for name, c := range map[string]struct {
		damage  func(*disk.MemoryFS, *Log)
		missing []uint64
		end     uint64
		lost    bool
	}{
		"a message":       {inSegment(blank(4, -10, 1)), []uint64{4}, 10, false},
		"a short segment": {inSegment(func(b []byte) []byte { return b[:len(b)-1500] }), []uint64{8}, 9, true},
		"fronts in the store": {func(_ *disk.MemoryFS, l *Log) {
			l.set.store.Settle(1, []store.Range{{From: l.item(5).seq, To: l.item(6).seq}})
		}, []uint64{4, 5}, 10, true},
	} {
		t.Run(name, func(t *testing.T) {
			bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
				n, l := directTail(t, fsys, o)
				c.damage(fsys, l)
				if n = n.restart(1); (len(n.lost) > 0) != c.lost {
					t.Fatalf("lost %v\n%s", n.lost, &n.lines)
				}
				expectOffsets(t, n.single(1), 0, c.end, c.missing...)
				n.fillSlowly(n.single(1), 5)
				drain()
				expectOffsets(t, n.restart(1).single(1), 0, c.end+5, c.missing...)
			})
		})
	}
}

func TestDirect_RepairKeepsTheTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, l := directTail(t, disk.SystemFS{}, Options{Dir: t.TempDir()})
		n.stop()
		f, err := n.fs.Open(l.set.files.path(1, 1, segmentSuffix))
		if err != nil {
			t.Fatal(err)
		}
		f.WriteAt([]byte("damage"), 500)
		f.Close()
		if err := Repair(n.dir, io.Discard); err != nil {
			t.Fatal(err)
		}
		expectOffsets(t, n.restart(1).single(1), 1, 10)
	})
}

func TestAStartReadsLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 3 * scanFirst
		var read atomic.Int64
		n := start(t, counting(disk.NewMemoryFS(), disk.OpRead, &read), Options{checkpoint: &memoryCheckpoint{}})
		n.fill(n.single(1), size/60_000+1, 60_000)
		drain()
		n.stop()
		read.Store(0)
		n.restart(1)
		if time.Sleep(scanRest); read.Load() > 2*scanFirst {
			t.Errorf("a start has read %d of %d bytes", read.Load(), size)
		}
		if drain(); read.Load() < size {
			t.Errorf("the scan has read %d of %d bytes", read.Load(), size)
		}
	})
}

func TestTheMoverReadsOnlyAColdStreamsRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count, size = 100, 1000
		var read, atSync atomic.Int64 // after the sync the store's compactor reads too
		n := start(t, &disk.FaultyFS{FS: counting(disk.NewMemoryFS(), disk.OpRead, &read), Before: func(op disk.Op) error {
			if op.Kind == disk.OpSync && strings.Contains(op.Name, store.StreamsDir) {
				atSync.Store(read.Load())
			}
			return nil
		}}, Options{})
		for range count {
			n.fill(n.single(1), 1, size)
			other := n.set.Load().Log(2) // never committed, so it stays in the store
			n.fill(other, 1, 70_000)
		}
		n = n.restart(1, 2)
		drain()
		read.Store(0)
		l := n.single(1)
		drain()
		if got := atSync.Load(); got < count*size/2 || got > count*2*4096 { // two pages for each
			t.Errorf("the mover has read %d bytes for %d", got, count*size)
		}
		expectOffsets(t, l, 0, count)
	})
}
