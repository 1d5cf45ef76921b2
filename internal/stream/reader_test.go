package stream

import (
	"bytes"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
)

// A start with a checkpoint reads no segment, and a seek reads little of one, also after the scan has
// had to rebuild the index.
func TestSeeksReadLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := disk.NewMemoryFS()
		fsys := &countingFS{FS: memory}
		n := start(t, fsys, Options{checkpoint: &memoryCheckpoint{}})
		began := time.Now()
		for range 400 {
			n.fill(n.single(1), 1, 5000)
			time.Sleep(time.Millisecond)
		}
		drain()
		seek := func() (read int64) {
			t.Helper()
			fsys.read.Store(0)
			if offset, err := n.single(1).OffsetAt(began.UnixMilli() + 390); offset != 390 || err != nil {
				t.Fatalf("the offset is %d, %v", offset, err)
			}
			return fsys.read.Load()
		}
		if n = n.restart(1); fsys.read.Load() > 0 {
			t.Errorf("the start has read %d bytes", fsys.read.Load())
		}
		if read := seek(); read > 2*indexStep {
			t.Errorf("a seek has read %d bytes", read)
		}
		memory.Edit(strings.Replace(segmentFiles(memory)[0], segmentSuffix, indexSuffix, 1), func(b []byte) []byte { return b[3:] })
		if read := seek(); read < 390*5000 {
			t.Errorf("a seek without an index has read only %d bytes", read)
		}
		drain()
		if read := seek(); read > 2*indexStep {
			t.Errorf("after the scan, a seek has read %d bytes", read)
		}
	})
}

func TestLargeChunksComeAsExtents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, disk.SystemFS{}, Options{Dir: t.TempDir()})
		l := n.single(1)
		for i, size := range []int{10, extentMin, extentMin, 10} {
			e := plain(numbered(uint64(i), size))
			e.Filter, e.Filtered = []byte{"aaba"[i]}, true
			n.write(l, func(w *Writer) { w.Add(e) })
		}
		drain()
		l = n.restart(1).single(1)
		r := l.Read(0)
		defer r.Done()
		for _, offset := range []uint64{0, 1, 3} {
			record, extent, err := r.NextExtent(NewFilter([]string{"a"}, false))
			if err != nil || record.First() != offset {
				t.Fatalf("reading offset %d: %v", offset, err)
			}
			chunk := slices.Clone(record.Chunk())
			if extent.Size > 0 {
				chunk = append(chunk, send(t, extent)...)
			} else if _, can := any(r.c.file).(disk.Sender); can && offset == 1 {
				t.Error("a large chunk has no extent")
			}
			whole := l.Read(offset)
			if want, _ := whole.Next(); !bytes.Equal(chunk, want.Chunk()) {
				t.Errorf("the chunk at offset %d differs", offset)
			}
			whole.Done()
		}
	})
}

// send returns the bytes that an extent sends into a pipe.
func send(t *testing.T, e Extent) []byte {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	_, err = e.File.SendTo(w.Fd(), e.Offset, e.Size)
	w.Close()
	sent, _ := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return sent
}

// Readers follow a stream in real time while the mover and retention work under them.
func TestReadersBesideTheMover(t *testing.T) {
	const messages = 1500
	fsys := disk.NewMemoryFS()
	fsys.Steady()
	fast := smallLimits
	fast.tick, fast.checkpoint, fast.scanDelay = time.Millisecond, time.Millisecond, 0
	n := start(t, fsys, Options{limits: &fast})
	kept, trimmed := n.single(1), n.single(2)
	kept.Configure(Retention{MaxBytes: -1, MaxAge: -1, SegmentBytes: 100_000})
	trimmed.Configure(Retention{MaxBytes: 20_000, MaxAge: -1, SegmentBytes: 5000})
	var readers sync.WaitGroup
	for _, l := range []*Log{kept, kept, trimmed, trimmed} {
		readers.Go(func() {
			woken := make(chan struct{}, 1)
			w, r := Watcher{Wake: func() { woken <- struct{}{} }}, l.Read(0)
			for next := uint64(0); next < messages; {
				for offset, message := range readAll(t, r) {
					if next++; message != numbered(offset, 500) {
						t.Errorf("offset %d has %.20q", offset, message)
					}
				}
				if next != r.Offset() && (l == kept || next > r.Offset()) {
					t.Errorf("a reader at offset %d has got %d messages", r.Offset(), next)
				}
				if next = r.Offset(); next < messages && l.Watch(&w, next) {
					<-woken
				}
			}
		})
	}
	for range messages {
		n.fill(kept, 1, 500)
		n.fill(trimmed, 1, 500)
	}
	readers.Wait()
	if s := n.set.Load().Stats(); s.Damaged > 0 {
		t.Errorf("%+v\n%s", s, &n.lines)
	}
}
