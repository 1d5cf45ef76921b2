package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/broker/parttest"
	"amqpd/internal/plumbing/race"
	"amqpd/internal/stream"
)

// sink is an output on one end of a connection. The test reads the other end.
type sink struct {
	Output
	far     net.Conn
	resumed atomic.Int64
	broken  chan error
}

// newSink returns an output on loopback TCP. Unless raw is set, it writes through net.Conn as it would
// with a tls.Conn.
func newSink(t testing.TB, raw bool) *sink {
	t.Helper()
	far, near := parttest.TCPPair(t)
	return sinkOn(t, far, near, raw)
}

func sinkOn(t testing.TB, far, near net.Conn, raw bool) *sink {
	s := &sink{far: far, broken: make(chan error, 10)}
	s.conn = near
	s.resume = func() { s.resumed.Add(1) }
	s.failed = func(err error) { s.broken <- err }
	if raw {
		rc, err := near.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		s.raw = rc
	}
	t.Cleanup(func() { _ = far.Close(); _ = near.Close() })
	_ = far.SetDeadline(time.Now().Add(parttest.Timeout))
	return s
}

// put appends bytes.
func (s *sink) put(b []byte) { s.Append(len(b), func(to []byte) []byte { return append(to, b...) }) }

// ways runs a test with direct writes, with net.Conn writes and with TLS.
func ways(t *testing.T, f func(*testing.T, *sink)) {
	t.Run("raw", func(t *testing.T) { f(t, newSink(t, true)) })
	t.Run("conn", func(t *testing.T) { f(t, newSink(t, false)) })
	t.Run("tls", func(t *testing.T) {
		far, near := parttest.TLSPair(t)
		f(t, sinkOn(t, far, near, false))
	})
}

// Bytes arrive as they were appended, whatever their sizes and however slowly the peer reads.
func TestOutputKeepsBytes(t *testing.T) {
	ways(t, func(t *testing.T, s *sink) {
		rnd := rand.New(rand.NewPCG(1, 2))
		var sent []byte
		for range 300 {
			b := make([]byte, 1+rnd.IntN(1<<rnd.IntN(18)))
			for i := range b {
				b[i] = byte(rnd.Uint32())
			}
			sent = append(sent, b...)
			s.put(b)
			if rnd.IntN(3) == 0 {
				s.Flush()
			}
		}
		s.Flush()
		got := make([]byte, len(sent))
		for at := 0; at < len(got); {
			n, err := s.far.Read(got[at:min(len(got), at+1+rnd.IntN(100_000))])
			if err != nil {
				t.Fatalf("behind %d of %d: %v", at, len(got), err)
			}
			at += n
		}
		if !bytes.Equal(got, sent) {
			t.Fatal("bytes changed")
		}
		parttest.Eventually(t, "nothing waits", func() bool { return s.size.Load() == 0 })
		if s.written.Load() != int64(len(sent)) {
			t.Errorf("written %d, want %d", s.written.Load(), len(sent))
		}
	})
}

// Frames from concurrent goroutines stay intact, and each goroutine's frames stay in order.
func TestOutputKeepsOrderOfEachWriter(t *testing.T) {
	ways(t, func(t *testing.T, s *sink) {
		const writers, each, size = 4, 2000, 24
		var group sync.WaitGroup
		for w := range writers {
			group.Go(func() {
				for i := range each {
					b := make([]byte, size)
					binary.BigEndian.PutUint64(b, uint64(w))
					binary.BigEndian.PutUint64(b[8:], uint64(i))
					s.put(b)
					if i%7 == 0 {
						s.Flush()
					}
				}
				s.Flush()
			})
		}
		var seen [writers]uint64
		for range writers * each {
			var b [size]byte
			if _, err := io.ReadFull(s.far, b[:]); err != nil {
				t.Fatal(err)
			}
			w, i := binary.BigEndian.Uint64(b[:]), binary.BigEndian.Uint64(b[8:])
			if seen[w] != i {
				t.Fatalf("writer %d: frame %d, want %d", w, i, seen[w])
			}
			seen[w]++
		}
		group.Wait()
	})
}

// When a full output drains, it resumes its consumers and wakes a waiting publisher.
func TestOutputWakesWhenDrained(t *testing.T) {
	ways(t, func(t *testing.T, s *sink) {
		if !s.Room() || s.Drained() != nil {
			t.Fatal("an empty output has no room")
		}
		block := make([]byte, OutputChunk)
		total := 0
		for s.Room() || total < 24<<20 { // more than the socket buffers hold
			s.put(block)
			total += len(block)
		}
		s.Flush()
		if s.Room() {
			t.Fatalf("room with %d bytes waiting", s.size.Load())
		}
		drained := s.Drained()
		if drained == nil {
			t.Fatal("drained while full")
		}
		select {
		case <-drained:
			t.Fatal("drained, and nobody read")
		default:
		}
		if s.resumed.Load() != 0 {
			t.Fatal("resumed, and nobody read")
		}
		if _, err := io.CopyN(io.Discard, s.far, int64(total)); err != nil {
			t.Fatal(err)
		}
		<-drained
		parttest.Eventually(t, "resume", func() bool { return s.resumed.Load() == 1 })
		if !s.Room() || s.Drained() != nil {
			t.Error("no room in an empty output")
		}
	})
}

func TestOutputCloseWakesWaiters(t *testing.T) {
	s := newSink(t, true)
	for range OutputHigh/OutputChunk + 1 {
		s.put(make([]byte, OutputChunk))
	}
	drained := s.Drained()
	s.Close()
	<-drained
	if s.Drained() != nil {
		t.Error("a closed output keeps its waiters")
	}
	s.put([]byte("late"))
	s.Flush()
	if len(s.waiting.chunks) != 0 {
		t.Error("a closed output takes bytes")
	}
}

// With TLS too, a flush writes in its caller's goroutine.
func TestOutputWritesTLSInline(t *testing.T) {
	far, near := parttest.TLSPair(t)
	s := sinkOn(t, far, near, false)
	for i := range 100 {
		s.put([]byte("frame"))
		s.Flush()
		if s.written.Load() != int64(5*(i+1)) {
			t.Fatalf("write %d was left to another goroutine", i)
		}
	}
}

// A write error is reported once.
func TestOutputReportsFailure(t *testing.T) {
	ways(t, func(t *testing.T, s *sink) {
		_ = s.conn.Close()
		for range 5 {
			s.put(make([]byte, 1000))
			s.Flush()
		}
		select {
		case err := <-s.broken:
			if !errors.Is(err, net.ErrClosed) {
				t.Errorf("got %v", err)
			}
		case <-time.After(parttest.Timeout):
			t.Fatal("no report")
		}
		s.Flush()
		if len(s.broken) != 0 {
			t.Error("reported twice")
		}
	})
}

func TestOutputTailHasRoom(t *testing.T) {
	for _, n := range []int{1, outputSmall, outputSmall + 1, OutputChunk, OutputChunk + 1, 10 * OutputChunk} {
		s := newSink(t, true)
		for range 3 {
			if b := s.Tail(n); cap(b)-len(b) < n {
				t.Errorf("room for %d bytes, want %d", cap(b)-len(b), n)
			}
			s.put(make([]byte, n))
		}
		if s.size.Load() != int64(3*n) {
			t.Errorf("size %d, want %d", s.size.Load(), 3*n)
		}
	}
}

func TestBuffers(t *testing.T) {
	const most = 1 << maxBufferBits
	for _, n := range []int{0, 1, 100, 256, 257, 1 << 16, 1<<16 + 1, 300_000, most - 1, most, most + 1} {
		b := Buffers.Get(n)
		if len(b) != 0 || cap(b) < n || cap(b) > 2*n {
			t.Errorf("%d bytes asked for, %d of %d given", n, len(b), cap(b))
		}
		pooled := n > 256 && n <= most
		if got := bufferClass(n) >= 0; got != pooled {
			t.Errorf("%d bytes: recycled %t", n, got)
		}
		Buffers.Put(append(b, make([]byte, n)...))
		for range 10 {
			if again := Buffers.Spare(n); len(again) != 0 || again != nil && (!pooled || cap(again) < n) {
				t.Errorf("%d bytes asked for, %d of %d spare", n, len(again), cap(again))
			}
		}
	}
}

// A buffer whose size matches no pool is not pooled.
func TestPutBuffer_OfAnotherSize(t *testing.T) {
	Buffers.Put(nil)
	for range 100 {
		Buffers.Put(make([]byte, 0, 100_000))
		if b := Buffers.Spare(1 << 17); b != nil && cap(b) < 1<<17 {
			t.Fatalf("a buffer of %d bytes where %d are asked for", cap(b), 1<<17)
		}
	}
}

// A subscription that wants to send a file gets its turn, although the output never becomes empty.
func TestOutputGivesWayToAFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(sink)
		s.far, s.conn = net.Pipe()
		defer s.far.Close()
		arrives := func(want string) {
			t.Helper()
			got := make([]byte, len(want))
			if _, err := io.ReadFull(s.far, got); err != nil || string(got) != want {
				t.Fatalf("got %q, %v", got, err)
			}
			synctest.Wait()
		}
		s.put([]byte("first"))
		s.Flush()
		synctest.Wait()
		var claimed atomic.Bool
		go func() { claimed.Store(s.Claim()) }()
		synctest.Wait()
		s.put([]byte("second"))
		arrives("first")
		if claimed.Load() {
			s.SendFile(Backlog{}, stream.Extent{})
		} else {
			t.Error("the writer has not given way")
		}
		arrives("second")
	})
}

func TestOutputSizeLagsLittleInARun(t *testing.T) {
	s, message := newSink(t, true), make([]byte, 100)
	s.Mu.Lock()
	defer s.Mu.Unlock()
	appended := int64(0)
	for range 1001 {
		s.SetTailInRun(append(s.Tail(len(message)), message...))
		appended += int64(len(message))
		if lag := appended - s.Size(); lag < 0 || lag >= sizeStep {
			t.Fatalf("size %d with %d bytes appended", s.Size(), appended)
		}
	}
	s.EndRun()
	if s.Size() != appended {
		t.Errorf("size %d after the run, want %d", s.Size(), appended)
	}
}

// A client that waits for each reply costs a write per message.
func TestOutput_SmallWriteDoesNotAllocate(t *testing.T) {
	s := newSink(t, true)
	allocations := testing.AllocsPerRun(100, func() {
		s.Append(1, func(b []byte) []byte { return append(b, 'x') })
		s.Flush()
	})
	if allocations > 0 && !race.Enabled() { // the race detector empties pools at random
		t.Errorf("%v allocations for a write", allocations)
	}
}
