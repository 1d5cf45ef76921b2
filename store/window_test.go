package store

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
)

// drainWindow reads entries as a queue does. A message is body(Seq, About), whatever its Size says.
func drainWindow(t *testing.T, s *Store, entries []Entry) {
	w, r, filled := s.NewWindow(), s.NewReader(), make(chan struct{}, 1)
	defer w.Close()
	defer r.Done()
	for len(entries) > 0 {
		e := entries[0]
		stalled := !s.Resident(e.Pos) && !w.Has(e.Pos)
		if stalled && !w.Filling() || w.Low() {
			w.Fill(Messages(entries, (*Entry).Message), stalled, func() { filled <- struct{}{} })
		}
		if stalled {
			<-filled
			w.Advance()
			continue
		}
		if got, err := w.Read(r, e.Pos); err != nil || !bytes.Equal(got, body(int(e.Seq), int(e.About))) {
			t.Fatalf("message %d: %.20q, %v", e.Seq, got, err)
		}
		s.Release(e.Pos)
		entries = entries[1:]
	}
}

// Messages of all sizes, with long headers, spilled, and in any order arrive intact and leave nothing behind.
func TestWindow_AnyMessages(t *testing.T) {
	o := testOptions(t, t.TempDir())
	o.TailMemory, o.TransientMemory = 1, 1
	s, rnd := open(t, o), rand.New(rand.NewPCG(3, 4))
	var entries []Entry
	for i := range 1500 {
		size := rnd.IntN(1 << rnd.IntN(17))
		if i == 700 {
			size = 2 * fetchBytes
		}
		put := []func(a, b, c []byte) Pos{s.PutDurable, s.PutTransient}[i%2]
		entries = append(entries, Entry{Seq: uint64(i), Pos: put(body(i, size), nil, nil), Size: uint32(size * min(i%9, 1)), About: uint64(size)})
		s.Throttle()
	}
	s.Wait(s.End())
	rnd.Shuffle(500, func(i, j int) { entries[i], entries[j] = entries[j], entries[i] })
	abandoned := s.NewWindow()
	abandoned.Fill(Messages(entries, (*Entry).Message), true, func() {})
	abandoned.Close()
	drainWindow(t, s, entries)
	s.fetches.wait()
	if st := s.Stats(); st.References != 0 || s.Spilled() != 0 || !s.fetches.oversized.TryAcquire(fetchMemory) {
		t.Errorf("something is left: %+v", st)
	}
}

func TestWindow_ReadsExactlyAndInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, size, latency = 320, 1000, time.Millisecond
		var slow atomic.Bool
		var reading atomic.Int32
		o := sortOptions(t, &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
			if slow.Load() && op.Kind == disk.OpRead && strings.HasSuffix(op.Name, segmentSuffix) {
				if reading.Add(1) > readsInFlight {
					t.Error("too many reads at once")
				}
				time.Sleep(latency)
				reading.Add(-1)
			}
			return nil
		}})
		o.SegmentSize = 16 << 20
		s := open(t, o)
		var entries []Entry
		for i := range n {
			entries = append(entries, Entry{Seq: uint64(i), Pos: s.PutDurable(body(i, size), nil, nil), Size: size, About: size})
			s.PutDurable(body(0, mergeGap+size), nil, nil)
		}
		s.Wait(s.End())
		synctest.Wait()
		slow.Store(true)
		began := time.Now()
		drainWindow(t, s, entries)
		if took, read := time.Since(began), s.Stats().DiskRead; took > n*latency/10 || read > n*(size+usualExtra) || read < n*size/2 {
			t.Errorf("read %d bytes in %v", read, took)
		}
	})
}
