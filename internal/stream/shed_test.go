package stream

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
)

// A lower limit frees a stream's only segment, although the disk has no room for its tail. A crash at any point of
// that loses neither a later message nor a stored offset.
func TestRetention_OnAFullDisk(t *testing.T) {
	for first, r := range map[uint64]Retention{88: {10_000, -1, -1}, 90: {-1, 30_000, -1}} {
		synctest.Test(t, func(t *testing.T) {
			drive := disk.NewMemoryFS()
			var mu sync.Mutex
			var images []*disk.MemoryFS // nil until the limit is about to apply
			fsys := &disk.FaultyFS{FS: drive, Before: func(disk.Op) error {
				mu.Lock()
				defer mu.Unlock()
				if images != nil && len(images) < 80 {
					images = append(images, drive.Kill())
				}
				return nil
			}}
			n := start(t, fsys, Options{limits: &smallLimits}, 1)
			l := n.single(1)
			l.Configure(Retention{-1, -1, -1})
			n.fill(l, 70, 4000)
			drain()
			drive.Limit(drive.Used())
			n.fill(l, 20, 4000)
			n.write(l, func(w *Writer) { w.StoreOffset("reader", 80) })
			drain()
			if n.set.Load().Stats().TailBytes == 0 {
				t.Fatal("the disk had room for the tail")
			}

			l.Configure(r)
			l.Tick(n.store, time.Now().UnixMilli())
			n.fill(l, 1, 100)
			mu.Lock()
			images = append(images, drive.Kill())
			mu.Unlock()
			<-time.After(3 * time.Second)
			expectOffsets(t, l, first, 91)
			if files, _ := n.set.Load().files.segments(1); files[0] == 1 {
				t.Errorf("the segment files are %v", files)
			}
			n.stop()
			for i, image := range append(images, drive) {
				image.Limit(0)
				n := start(t, image, n.o, 1)
				l := n.single(1)
				expectOffsets(t, l, min(l.Stats().FirstOffset, first), 91)
				if offset, _ := l.Offset("reader"); offset != 80 || len(n.lost) > 0 {
					t.Errorf("crash %d: the stored offset is %d, and %v have lost records", i, offset, n.lost)
				}
				n.stop()
			}
		})
	}
}
