package store

import (
	"bytes"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
)

// runCompactor runs n rounds of the compactor synchronously.
func runCompactor(s *Store, n int) {
	s.Wait(s.End())
	for range n {
		s.compactor.work()
		s.Wait(s.End())
	}
}

// sparseStore fills several segments and settles all but every nth message.
func sparseStore(t *testing.T, o Options, n int) (*Store, []Entry) {
	s := openHurried(t, o)
	var kept []Entry
	for i := range 2000 {
		e := Entry{Seq: uint64(i), Pos: s.PutDurable(body(i, 1000), nil, nil), Size: 1000}
		s.Enqueue(1, []Entry{e})
		if i%n == 0 {
			kept = append(kept, e)
			continue
		}
		s.Settle(1, []Range{{e.Seq, e.Seq}})
		s.Release(e.Pos)
		if i%100 == 0 {
			s.Wait(s.End())
		}
	}
	return s, kept
}

func TestSparseSegmentsAreReclaimed(t *testing.T) {
	drive := disk.NewMemoryFS()
	o := crashOptions(t, drive, SyncAlways)
	s, kept := sparseStore(t, o, 30)
	runCompactor(s, 10)
	verify(t, s)
	st := s.Stats()
	if st.Segments > 6 || st.Carried == 0 || st.Carried > 10*uint64(len(kept))*1000 {
		t.Errorf("%d messages take %d segments, %d bytes were carried", len(kept), st.Segments, st.Carried)
	}
	checkKept := func(s *Store) {
		t.Helper()
		r := s.NewReader()
		defer r.Done()
		for _, e := range kept {
			if b, err := r.Read(e.Pos); err != nil || !bytes.Equal(b, body(int(e.Seq), 1000)) {
				t.Fatalf("message %d at %v: %v", e.Seq, e.Pos, err)
			}
		}
	}
	checkKept(s)
	image := drive.Crash(chooser(0, nil))
	closeStore(t, s)
	for _, drive := range []*disk.MemoryFS{image, drive} {
		s := open(t, crashOptions(t, drive, SyncAlways))
		got, _ := s.Recovered(1)
		if len(got) != len(kept) {
			t.Fatalf("%d of %d entries", len(got), len(kept))
		}
		checkKept(s)
		s.RecoveryDone()
		verify(t, s)
		for _, e := range got {
			s.Settle(1, []Range{{e.Seq, e.Seq}})
			s.Release(e.Pos)
		}
		runCompactor(s, 5)
		verify(t, s)
		closeStore(t, s)
		if used := drive.Used(); used > 6*testSegmentSize {
			t.Errorf("an empty store takes %d bytes", used)
		}
	}
}

// TestCarriedAgain keeps a few messages alive while the segments they were carried to become sparse in
// turn.
func TestCarriedAgain(t *testing.T) {
	s, kept := sparseStore(t, crashOptions(t, disk.NewMemoryFS(), SyncAlways), 200)
	seq := uint64(2000)
	for range 20 {
		runCompactor(s, 3)
		for range 200 {
			p := s.PutDurable(make([]byte, 1000), nil, nil)
			s.Enqueue(1, []Entry{{Seq: seq, Pos: p}})
			s.Settle(1, []Range{{seq, seq}})
			s.Release(p)
			seq++
		}
		verify(t, s)
		for _, e := range kept {
			if read(t, s, e.Pos) != string(body(int(e.Seq), 1000)) {
				t.Fatalf("message %d has the wrong body", e.Seq)
			}
		}
	}
	runCompactor(s, 5)
	if st := s.Stats(); st.Segments > 8 {
		t.Errorf("%d messages take %d segments", len(kept), st.Segments)
	}
}

// TestUnknownHoldersStopCarrying checks that a reference without an entry keeps its message from being
// carried.
func TestUnknownHoldersStopCarrying(t *testing.T) {
	s := openHurried(t, crashOptions(t, disk.NewMemoryFS(), SyncAlways))
	var held []Pos
	for i := range 1000 {
		p := s.PutDurable(body(i, 1000), nil, nil)
		if i%60 == 0 { // as if a non-durable queue held the message
			held = append(held, p)
			continue
		}
		s.Release(p)
	}
	runCompactor(s, 10)
	if st := s.Stats(); st.Carried > 0 || st.Segments < 8 {
		t.Errorf("%d bytes carried, %d segments", st.Carried, st.Segments)
	}
	for i, p := range held {
		if read(t, s, p) != string(body(60*i, 1000)) {
			t.Errorf("message %d has the wrong body", 60*i)
		}
	}
	verify(t, s)
}

// TestReadsWhileCarrying reads messages while they are being carried.
func TestReadsWhileCarrying(t *testing.T) {
	o := crashOptions(t, disk.NewMemoryFS(), SyncAlways)
	o.TailMemory = 1
	s, kept := sparseStore(t, o, 30)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			r := s.NewReader()
			defer r.Done()
			for {
				for _, e := range kept {
					if b, err := r.Read(e.Pos); err != nil || !bytes.Equal(b, body(int(e.Seq), 1000)) {
						t.Errorf("message %d: %v", e.Seq, err)
						return
					}
				}
				select {
				case <-stop:
					return
				default:
				}
			}
		})
	}
	seq := uint64(2000)
	for range 50 {
		for range 100 {
			p := s.PutDurable(make([]byte, 1000), nil, nil)
			s.Enqueue(1, []Entry{{Seq: seq, Pos: p}})
			s.Settle(1, []Range{{seq, seq}})
			s.Release(p)
			seq++
		}
		runCompactor(s, 1)
	}
	close(stop)
	wg.Wait()
	if s.Stats().Carried == 0 {
		t.Error("nothing was carried")
	}
}

// TestCarryingSeesWhatWasSettled blocks the committer while one message is settled and released, so
// that the index is stale, and while another message in the same segment has no entry in a run yet.
// The entry and reference counts then match, but for different messages.
func TestCarryingSeesWhatWasSettled(t *testing.T) {
	var gate sync.RWMutex
	fsys := &disk.FaultyFS{FS: disk.NewMemoryFS(), Before: func(op disk.Op) error {
		if op.Kind == disk.OpWrite && filepath.Ext(op.Name) == segmentSuffix {
			gate.RLock()
			defer gate.RUnlock()
		}
		return nil
	}}
	o := crashOptions(t, fsys, SyncAlways)
	o.TailMemory = 1
	s := openHurried(t, o)
	late := s.PutDurable(body(1, 100), nil, nil)
	var kept []Pos
	for seq := uint64(0); s.segments.get(late.segment()+indexAfter) == nil; seq++ {
		p := s.PutDurable(body(2, 500), nil, nil)
		s.Enqueue(1, []Entry{{Seq: seq, Pos: p}})
		if seq < 3 {
			kept = append(kept, p)
			continue
		}
		s.Settle(1, []Range{{seq, seq}})
		s.Release(p)
	}
	runCompactor(s, 1)
	s.compactor.mu.Lock() // or a round in the background could find the late entry, and rightly carry the segment
	if s.segments.get(late.segment()).usage.stamp == 0 {
		t.Error("the compactor has not seen the segment")
	}
	s.Enqueue(2, []Entry{{Pos: late}}) // in a segment that is not indexed
	s.Wait(s.End())

	gate.Lock()
	s.Settle(1, []Range{{0, 0}})
	s.Release(kept[0])
	s.compactor.mu.Unlock()
	done := make(chan struct{})
	go func() {
		s.compactor.work()
		close(done)
	}()
	for s.committer.waiters.n.Load() == 0 {
		select {
		case <-done:
			gate.Unlock()
			t.Fatal("the compactor did not wait for the index")
		case <-time.After(time.Millisecond):
		}
	}
	gate.Unlock()
	<-done
	if read(t, s, late) != string(body(1, 100)) {
		t.Error("another message")
	}
	verify(t, s)
}
