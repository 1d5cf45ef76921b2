package store

import (
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
)

// device is a store on a simulated disk, with counts of what its first segment would cost a real one.
type device struct {
	*Store
	drive  *disk.MemoryFS
	onSync atomic.Pointer[func(dirty int) error]
	seq    uint64

	mu sync.Mutex
	n  deviceCounts
}

type deviceCounts struct {
	written, dirty  int   // bytes: in all, and since the last sync
	end, reach, old int64 // offsets: behind the last write, behind all, and reach at the last sync
	syncs           int
	journaled       int // syncs with blocks that were never written before
	unpadded        int // syncs after a write that ended within a page
}

// onDevice runs f on a fake clock.
func onDevice(t *testing.T, f func(t *testing.T, d *device)) {
	synctest.Test(t, func(t *testing.T) {
		d := &device{drive: disk.NewMemoryFS()}
		o := crashOptions(t, &disk.FaultyFS{FS: d.drive, Before: d.before}, SyncAlways)
		o.SegmentSize = 16 << 20
		d.Store = open(t, o)
		d.RecoveryDone()
		d.Wait(d.End())
		time.Sleep(time.Minute)
		f(t, d)
	})
}

func (d *device) before(op disk.Op) error {
	if filepath.Base(op.Name) != segmentName(1) {
		return nil
	}
	d.mu.Lock()
	n, dirty := &d.n, d.n.dirty
	switch op.Kind {
	case disk.OpWrite:
		n.written, n.dirty, n.end = n.written+op.Len, n.dirty+op.Len, op.Off+int64(op.Len)
		n.reach = max(n.reach, n.end)
	case disk.OpSync:
		n.journaled += when(n.reach > n.old, 1)
		n.unpadded += when(n.end%int64(filePage) != 0, 1)
		n.syncs, n.dirty, n.old = n.syncs+1, 0, n.reach
	}
	d.mu.Unlock()
	if f := d.onSync.Load(); f != nil && op.Kind == disk.OpSync {
		return (*f)(dirty)
	}
	return nil
}

func (d *device) counts() deviceCounts {
	synctest.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.n
}

func (d *device) publish(size int) LSN {
	d.Enqueue(1, []Entry{{Seq: d.seq, Pos: d.PutDurable(body(int(d.seq), size), nil, nil), Size: uint32(size)}})
	d.seq++
	return d.End()
}

// mustHaveAll checks that an image of the disk has every message.
func (d *device) mustHaveAll(t *testing.T, image *disk.MemoryFS) {
	t.Helper()
	back := open(t, crashOptions(t, image, SyncAlways))
	es, _ := back.Recovered(1)
	if len(es) != int(d.seq) || back.Stats().Damaged > 0 {
		t.Fatalf("%d of %d entries, damage %v", len(es), d.seq, back.Damage())
	}
	for i, e := range es {
		if read(t, back, e.Pos) != string(body(i, int(e.Size))) {
			t.Errorf("message %d has the wrong body", i)
		}
	}
}

func TestLoneCommitsCostOneOperation(t *testing.T) {
	for _, size := range []int{100, 4000, 20_000} {
		onDevice(t, func(t *testing.T, d *device) {
			for range 300 {
				d.Wait(d.publish(size))
			}
			if n := d.counts(); n.journaled > 30 || n.unpadded > 0 {
				t.Errorf("size %d: %+v", size, n)
			}
			d.mustHaveAll(t, d.drive.Crash(chooser(0, nil)))
		})
	}
}

// All confirms wait for a sync that has zeros to write, so no sync has many.
func TestZerosComeInSmallSteps(t *testing.T) {
	onDevice(t, func(t *testing.T, d *device) {
		var most atomic.Int64
		d.onSync.Store(new(func(dirty int) error {
			most.Store(max(most.Load(), int64(dirty)))
			return nil
		}))
		for range 300 {
			d.Wait(d.publish(8000))
		}
		if most.Load() < minZeroed || most.Load() > 256<<10 {
			t.Errorf("the largest sync had %d bytes", most.Load())
		}
	})
}

func TestRareCommitsWriteNoZeros(t *testing.T) {
	onDevice(t, func(t *testing.T, d *device) {
		for range 100 {
			d.Wait(d.publish(1000))
			time.Sleep(5 * time.Second)
		}
		if n := d.counts(); n.reach > int64(d.End())+int64(filePage) {
			t.Errorf("the log ends at %d: %+v", d.End(), n)
		}
	})
}

func TestSyncIsLazyWithoutWaiter(t *testing.T) {
	onDevice(t, func(t *testing.T, d *device) {
		before := d.counts().syncs
		for range 90 {
			d.publish(1000)
			time.Sleep(flushDelay + time.Millisecond)
		}
		if n := d.counts().syncs - before; n < 4 || n > 5 {
			t.Errorf("%d syncs in a second", n)
		}
		d.mustHaveAll(t, d.drive.Kill())
		for name, c := range map[string]struct {
			ask    func()
			within time.Duration
		}{
			"nobody":    {func() {}, lazySyncDelay},
			"Kick":      {d.Kick, 0},
			"KickSoon":  {d.KickSoon, flushDelay},
			"Delivered": {func() { d.Delivered(1, 1) }, flushDelay},
		} {
			end := d.publish(1000)
			time.Sleep(2 * flushDelay) // written by now
			c.ask()
			time.Sleep(c.within)
			synctest.Wait()
			if d.Durable() < end {
				t.Errorf("%s: not durable within %v", name, c.within)
			}
		}
	})
}

func TestRunningCommitNeedsNoSecond(t *testing.T) {
	onDevice(t, func(t *testing.T, d *device) {
		results := make(chan error)
		d.onSync.Store(new(func(int) error { return <-results }))
		awaited := d.publish(100)
		d.KickFor(awaited)
		synctest.Wait()
		d.KickSoon()
		later := d.publish(100)
		go d.Wait(awaited)
		synctest.Wait()
		close(results)
		time.Sleep(lazySyncDelay / 2)
		if d.Durable() < awaited || d.Durable() >= later {
			t.Errorf("durable up to %d; want %d, and not %d", d.Durable(), awaited, later)
		}
	})
}

// TestWriteDuringSync checks that such a write does not count as synced, and is repeated if the sync discards it.
func TestWriteDuringSync(t *testing.T) {
	for _, result := range []error{nil, syscall.ENOSPC} {
		onDevice(t, func(t *testing.T, d *device) {
			results := make(chan error)
			d.onSync.Store(new(func(int) error { return <-results }))
			first := d.publish(100)
			d.Kick()
			before := d.counts().written
			second := d.publish(2 * writeAheadSize)
			if d.counts().written < before+writeAheadSize {
				t.Error("nothing was written during the sync")
			}
			results <- result
			synctest.Wait()
			if durable := d.Durable(); durable >= second || (durable >= first) != (result == nil) {
				t.Errorf("sync with %v: durable up to %d, of %d and %d", result, durable, first, second)
			}
			close(results)
			d.Wait(second)
			d.mustHaveAll(t, d.drive.Crash(chooser(0, nil)))
		})
	}
}

func TestNoWriteAheadOfOutsideData(t *testing.T) {
	onDevice(t, func(t *testing.T, d *device) {
		flushed, before := make(chan error), d.counts().written
		d.BeforeWrite(func() error { return <-flushed })
		d.publish(2 * writeAheadSize)
		if d.counts().written != before {
			t.Error("records were written before the data that they refer to")
		}
		close(flushed)
	})
}

func TestSyncDuringConfirms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var busy atomic.Bool
		syncs, sent := make(chan error), make(chan struct{})
		o := crashOptions(t, &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
			if op.Kind == disk.OpSync && busy.Load() {
				return <-syncs
			}
			return nil
		}}, SyncAlways)
		o.Durable = func(LSN) {
			if busy.Load() {
				<-sent
			}
		}
		s := open(t, o)
		synctest.Wait()
		busy.Store(true)
		for range 2 {
			s.PutDurable([]byte("x"), nil, nil)
			s.Kick()
			synctest.Wait()
		}
		syncs <- nil
		synctest.Wait()
		if LSN(s.committer.written.Load()) != s.End() {
			t.Error("the second commit waits for the confirms of the first")
		}
		close(sent)
		close(syncs)
	})
}

func TestCommitBesideBulk(t *testing.T) {
	const rate, size, count = 25_000_000, 50_000, 300
	onDevice(t, func(t *testing.T, d *device) {
		d.onSync.Store(new(func(dirty int) error {
			time.Sleep(time.Millisecond + time.Duration(dirty)*time.Second/rate)
			return nil
		}))
		put := func(publisher string, n int) {
			d.Admit(publisher, n)
			time.Sleep(50 * time.Microsecond) // to copy the batch
			d.Release(d.PutDurable(make([]byte, n), nil, nil))
			d.Appended(publisher, n, true)
		}
		began := time.Now()
		go func() {
			for range count {
				put("bulk", size)
			}
		}()
		for d.Durable() < size*count {
			time.Sleep(7 * time.Millisecond)
			sent := time.Now()
			put("small", 100)
			d.Wait(d.End())
			if took := time.Since(sent); took > 55*time.Millisecond {
				t.Errorf("a small commit took %v", took)
			}
		}
		if used := size * count / time.Since(began).Seconds() / rate; used < 0.8 {
			t.Errorf("bulk got %.2f of the disk", used)
		}
	})
}

// TestUnawaitedBatchInNewSegment checks that the synced log never ends within a batch.
func TestUnawaitedBatchInNewSegment(t *testing.T) {
	onDevice(t, func(t *testing.T, d *device) {
		for written := 0; written < d.o.SegmentSize; written += 20_000 {
			before := d.Durable()
			d.publish(10)
			end := d.publish(20_000)
			time.Sleep(2 * flushDelay)
			if durable := d.Durable(); durable > before && durable < end {
				t.Fatalf("durable up to %d, within the batch from %d to %d", durable, before, end)
			}
			d.Wait(d.End())
		}
	})
}

// A write that begins within a page would fail whenever the disk cannot read that page.
func TestCommit_BeginsAtAPage(t *testing.T) {
	var end int64 // of the last write; the parts of a gathered write continue there
	s := reopenAll(t, sortOptions(t, &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
		if op.Kind == disk.OpWrite && strings.HasSuffix(op.Name, segmentSuffix) {
			if op.Off != end && op.Off%int64(filePage) != 0 {
				t.Errorf("a write begins at %d", op.Off)
			}
			end = op.Off + int64(op.Len)
		}
		return nil
	}}))
	for i := range 100 {
		s.PutDurable(body(i, 5*i*i), nil, nil)
		s.Wait(s.End())
	}
}
