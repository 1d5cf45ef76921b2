package stream

import (
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/testseed"
)

// limit sets a size limit as a leader does.
func (n *node) limit(l *Log, bytes int64) {
	l.Configure(Retention{bytes, -1, -1})
	l.Tick(n.store, time.Now().UnixMilli())
	n.flush(l)
}

// unlimited gives replica 1 a stored offset and 40 messages of 100,000 bytes, all in one segment.
func unlimited(n *node) *Log {
	l := n.single(1)
	n.limit(l, -1)
	n.write(l, func(w *Writer) { w.StoreOffset("reader", 3) })
	n.fill(l, 40, 100_000)
	drain()
	return l
}

func TestALimitKeepsTheNewestMessages(t *testing.T) {
	for name, c := range map[string]struct {
		limit, free int64 // free is -1 on a roomy disk
		later       int   // messages after the limit
		first       uint64
	}{
		"a lower limit":           {3_050_000, -1, 0, 10},
		"with a publisher":        {3_050_000, -1, 1, 11},
		"reached later":           {4_250_000, -1, 3, 1},
		"below one message":       {10, -1, 0, 39},
		"no room for a full copy": {3_050_000, 400_000, 0, 10},
	} {
		t.Run(name, func(t *testing.T) {
			bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
				n := start(t, fsys, o)
				l := unlimited(n)
				reader := l.Read(20)
				if _, err := reader.Next(); err != nil {
					t.Fatal(err)
				}
				if c.free >= 0 {
					fsys.Limit(fsys.Used() + c.free)
				}
				n.limit(l, c.limit)
				end := 40 + uint64(c.later)
				n.fill(l, c.later, 100_000)
				drain()
				// Once the segment is split, retention removes whole pieces.
				first := l.Stats().FirstOffset
				if first != c.first && (c.later == 0 || first < c.first || first > c.first+10) {
					t.Fatalf("the stream begins at %d\n%s", first, &n.lines)
				}
				if got := len(readAll(t, reader)); got != int(end-max(first, 21)) {
					t.Errorf("a reader in the segment gets %d more messages", got)
				}
				want, stored := l.Stats(), 0
				for _, name := range segmentFiles(fsys) {
					stored += len(fsys.Content(name))
				}
				n = n.restart(1)
				l = n.single(1)
				expectOffsets(t, l, first, end)
				if l.Stats() != want || len(n.lost) > 0 || int64(stored) > want.Bytes+1000 {
					t.Errorf("%+v, want %+v; lost %v; the files have %d bytes", l.Stats(), want, n.lost, stored)
				}

				other := start(t, disk.NewMemoryFS(), Options{})
				head, _ := l.Head()
				replica, err := other.set.Load().Create(1, head)
				if err != nil {
					t.Fatal(err)
				}
				copyRecords(t, l, other, replica)
				expectOffsets(t, other.single(1), first, end)
			})
		})
	}
}

func TestSplit_CrashAtEveryOperation(t *testing.T) {
	random := testseed.New()
	synctest.Test(t, func(t *testing.T) {
		drive, saved := disk.NewMemoryFS(), &memoryCheckpoint{}
		var mu sync.Mutex
		var images map[*disk.MemoryFS]*memoryCheckpoint
		n := start(t, &disk.FaultyFS{FS: drive, Before: func(op disk.Op) error {
			mu.Lock()
			defer mu.Unlock()
			if images != nil && op.Kind.Changes() && op.Kind != disk.OpWrite && strings.Contains(op.Name, "streams") {
				images[drive.Crash(random.IntN)] = saved.clone()
			}
			return nil
		}}, Options{checkpoint: saved})
		l := unlimited(n)
		drive.Limit(drive.Used() + 1_400_000)
		mu.Lock()
		images = map[*disk.MemoryFS]*memoryCheckpoint{}
		mu.Unlock()
		n.limit(l, 1_550_000)
		drain()
		n.stop()
		if len(images) < 10 {
			t.Fatalf("only %d operations", len(images))
		}
		for image, saved := range images {
			image.Limit(0)
			n := start(t, image, Options{checkpoint: saved}, 1)
			l := n.single(1)
			expectOffsets(t, l, min(l.Stats().FirstOffset, 25), 40)
			n.limit(l, 1_550_000)
			drain()
			expectOffsets(t, l, 25, 40)
			if offset, _ := l.Offset("reader"); offset != 3 || n.logged("level=ERROR") > 0 {
				t.Errorf("the stored offset is %d, and the log has\n%s", offset, &n.lines)
			}
			n.stop()
		}
	})
}

func TestSplit_WaitsForASegmentThatHasJustGoneMissing(t *testing.T) {
	for absence, want := range map[time.Duration]uint64{badGrace / 2: 30, 2 * badGrace: 0} {
		synctest.Test(t, func(t *testing.T) {
			drive := disk.NewMemoryFS()
			var missing atomic.Value
			n := start(t, &disk.FaultyFS{FS: drive, Before: func(op disk.Op) error {
				if op.Kind == disk.OpOpen && op.Name == missing.Load() {
					return fs.ErrNotExist
				}
				return nil
			}}, Options{})
			l := unlimited(n)
			n.limit(l, 4_500_000) // seals the segment
			n.fill(l, 1, 10)
			drain()
			n.set.Load().files.closeIdle(0)
			missing.Store(segmentFiles(drive)[0])
			n.limit(l, 3_050_000)
			time.Sleep(absence)
			missing.Store("")
			drain()
			expectOffsets(t, l, 40-want, 41)
		})
	}
}

func TestSplit_KeepsWhatPrecedesADamagedEnd(t *testing.T) {
	bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
		n := start(t, fsys, o)
		l := unlimited(n)
		fsys.Edit(segmentFiles(fsys)[0], func(b []byte) []byte {
			clear(b[len(b)-1_450_000:])
			return b
		})
		n.limit(l, 3_050_000)
		drain()
		got := offsetsOf(t, l.Read(0))
		if len(got) != 15 || got[0] != 10 {
			t.Errorf("the limit has left %v", got)
		}
	})
}
