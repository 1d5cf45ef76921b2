package mux

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/testseed"
)

// pair is a Pool and the server that it dials.
type pair struct {
	t      *testing.T
	pool   Pool[string]
	handle func(net.Conn)
	dials  atomic.Int32
	frozen atomic.Bool // the server does not read
	far    net.Conn    // the server's end of the latest connection
}

func inBubble(t *testing.T, handle func(net.Conn), test func(*testing.T, *pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{t: t, handle: handle}
		defer time.Sleep(time.Hour) // lets sleeping handlers end
		defer p.pool.Close()
		test(t, p)
	})
}

type freezable struct {
	net.Conn
	frozen *atomic.Bool
}

func (f freezable) Read(p []byte) (int, error) {
	for f.frozen.Load() {
		time.Sleep(time.Second)
	}
	return f.Conn.Read(p)
}

func (p *pair) dial(context.Context) (net.Conn, error) {
	p.dials.Add(1)
	time.Sleep(time.Millisecond)
	near, far := net.Pipe()
	p.far = far
	go Serve(freezable{far, &p.frozen}, p.handle)
	return near, nil
}

func (p *pair) open() net.Conn {
	conn, err := p.pool.Open(context.Background(), "", p.dial)
	if err != nil {
		p.t.Error(err)
	}
	return conn
}

func echo(conn net.Conn) { _, _ = io.Copy(conn, conn) }

// echoes checks that size random bytes come back unchanged.
func echoes(t *testing.T, conn net.Conn, size int) {
	t.Helper()
	sent, got := make([]byte, size), make([]byte, size)
	random := testseed.New()
	for i := range sent {
		sent[i] = byte(random.Uint32())
	}
	go func() { _, _ = conn.Write(sent) }()
	if _, err := io.ReadFull(conn, got); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d bytes did not come back: %v", size, err)
	}
}

// flood writes until the stream takes no more, and returns the number of bytes written.
func flood(conn net.Conn) int {
	_ = conn.SetWriteDeadline(time.Now().Add(time.Second))
	defer conn.SetWriteDeadline(time.Time{})
	n, _ := conn.Write(zeros)
	return n
}

var zeros = make([]byte, 3*maxWindow)

func TestBurstSharesOneDial(t *testing.T) {
	inBubble(t, echo, func(t *testing.T, p *pair) {
		var all sync.WaitGroup
		for i := range 2000 {
			all.Go(func() {
				conn := p.open()
				defer conn.Close()
				echoes(t, conn, 1+i)
			})
		}
		all.Wait()
		conn := p.open()
		echoes(t, conn, maxWindow+12345)
		if dials, left := p.dials.Load(), len(conn.(*stream).s.streams); dials != 1 || left != 1 {
			t.Errorf("%d dials and %d streams, want one of each", dials, left)
		}
	})
}

func TestUnreadStreamsHoldLittleAndBlockNoOther(t *testing.T) {
	echoUnlessZero := func(conn net.Conn) {
		var first [1]byte
		if _, _ = conn.Read(first[:]); first[0] == 0 {
			time.Sleep(30 * time.Minute)
			return
		}
		echo(conn)
	}
	inBubble(t, echoUnlessZero, func(t *testing.T, p *pair) {
		const streams = 200
		var stuck []net.Conn
		held := 0
		for i := range streams {
			stuck = append(stuck, p.open())
			if held += flood(stuck[i]); i == 0 && held != maxWindow {
				t.Errorf("a single stream has a window of %d bytes", held)
			}
		}
		if most := sharedBudget + streams*minWindow; held > most {
			t.Errorf("%d bytes are held, want at most %d", held, most)
		}
		conn := p.open()
		_, _ = conn.Write([]byte{1})
		echoes(t, conn, 1<<20)
		for _, conn := range stuck {
			conn.Close()
		}
		if n := flood(p.open()); n != maxWindow {
			t.Errorf("the window is %d bytes after the other streams were closed", n)
		}
	})
}

func TestSmallWriteOvertakesALargeOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		s := newSession(near)
		go s.run()
		large, small := s.open(), s.open()
		go large.Write(zeros)
		synctest.Wait()
		go small.Write([]byte{1})
		synctest.Wait()
		for before := 0; ; {
			var h [headerSize]byte
			_, _ = io.ReadFull(far, h[:])
			if h[0] == frameData && binary.BigEndian.Uint64(h[1:]) == small.id {
				return
			}
			n, _ := io.CopyN(io.Discard, far, int64(binary.BigEndian.Uint32(h[9:])))
			if before += int(n); before > 3*batchSize {
				t.Fatalf("the small write waits behind %d bytes", before)
			}
		}
	})
}

func TestFrozenPeer(t *testing.T) {
	inBubble(t, echo, func(t *testing.T, p *pair) {
		kept := p.open()
		p.frozen.Store(true)
		began, conn := time.Now(), p.open()
		flood(conn)
		conn.Close()
		if took := time.Since(began); took != time.Second {
			t.Errorf("a write with a deadline of 1s and Close took %v", took)
		}
		time.AfterFunc(10*time.Minute, func() { p.frozen.Store(false) })
		echoes(t, kept, 100)
	})
}

func TestCloseDeliversWhatWasWritten(t *testing.T) {
	inBubble(t, func(conn net.Conn) { _, _ = conn.Write(zeros[:1<<20]) }, func(t *testing.T, p *pair) {
		conn := p.open()
		synctest.Wait()
		if _, err := conn.Write([]byte{1}); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("write after the peer's close: %v", err)
		}
		if got, err := io.ReadAll(conn); len(got) != 1<<20 || err != nil {
			t.Errorf("read %d bytes: %v", len(got), err)
		}
	})
}

func TestCloseEndsABlockedReadAndWrite(t *testing.T) {
	inBubble(t, func(net.Conn) { time.Sleep(time.Minute) }, func(t *testing.T, p *pair) {
		conn, errs := p.open(), make(chan error)
		go func() { _, err := conn.Read(make([]byte, 1)); errs <- err }()
		go func() { _, err := conn.Write(zeros); errs <- err }()
		synctest.Wait()
		conn.Close()
		for range 2 {
			if err := <-errs; !errors.Is(err, net.ErrClosed) {
				t.Error(err)
			}
		}
	})
}

// The broker wakes a reader with a deadline in the past, and then reads on.
func TestReadDeadline(t *testing.T) {
	inBubble(t, echo, func(t *testing.T, p *pair) {
		conn, b := p.open(), make([]byte, 1)
		_ = conn.SetReadDeadline(time.Now().Add(time.Second))
		if _, err := conn.Read(b); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("without data: %v", err)
		}
		_, _ = conn.Write(b)
		synctest.Wait()
		_ = conn.SetReadDeadline(time.Unix(1, 0))
		if _, err := conn.Read(b); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("with data: %v", err)
		}
		_ = conn.SetReadDeadline(time.Time{})
		if _, err := conn.Read(b); err != nil {
			t.Errorf("without a deadline: %v", err)
		}
	})
}

func TestLostConnectionEndsItsStreams(t *testing.T) {
	for name, lose := range map[string]func(*pair){
		"closed by the peer": func(p *pair) { p.far.Close() },
		"dropped":            func(p *pair) { p.pool.Drop(func(string) bool { return true }) },
	} {
		inBubble(t, echo, func(t *testing.T, p *pair) {
			conn := p.open()
			time.AfterFunc(time.Second, func() { lose(p) })
			if _, err := conn.Read(make([]byte, 1)); err == nil {
				t.Errorf("%s: no error", name)
			}
			echoes(t, p.open(), 10)
		})
	}
}

func TestDial(t *testing.T) {
	inBubble(t, echo, func(t *testing.T, p *pair) {
		open := func(timeout time.Duration, dial func(context.Context) (net.Conn, error)) error {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			_, err := p.pool.Open(ctx, "", dial)
			return err
		}
		refused := errors.New("refused")
		if err := open(time.Second, func(context.Context) (net.Conn, error) { return nil, refused }); !errors.Is(err, refused) {
			t.Errorf("a refused dial: %v", err)
		}
		if err := open(time.Second, func(ctx context.Context) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() }); err == nil {
			t.Error("a dial that hangs succeeded")
		}
		thaw := time.Now().Add(8 * time.Second)
		slow := func(ctx context.Context) (net.Conn, error) {
			if time.Sleep(5 * time.Second); time.Now().Before(thaw) {
				return nil, os.ErrDeadlineExceeded
			}
			return p.dial(ctx)
		}
		go open(time.Second, slow)
		synctest.Wait()
		if err := open(time.Minute, slow); err != nil {
			t.Errorf("after the first caller left and a dial timed out: %v", err)
		}
	})
}

func TestInvalidFramesEndTheSession(t *testing.T) {
	frame := func(kind byte, id uint64, size int) []byte {
		var s session
		s.send(kind, id, size)
		return s.batch
	}
	for name, input := range map[string][]byte{
		"unknown kind":      frame(9, 1, 0),
		"opened twice":      frame(frameOpen, 1, 0),
		"large frame":       frame(frameData, 1, maxData+1),
		"ack of nothing":    frame(frameAck, 1, 1),
		"beyond the window": bytes.Repeat(append(frame(frameData, 1, maxData), zeros[:maxData]...), maxWindow/maxData+1),
	} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer time.Sleep(time.Hour)
			defer near.Close()
			go Serve(far, func(net.Conn) { time.Sleep(time.Minute) })
			_, _ = near.Write(append(frame(frameOpen, 1, 0), input...))
			if _, err := near.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

// On a socket, large writes bypass the batch. The small socket buffer makes some of them partial.
func TestDirectWritesKeepTheOrder(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() {
		if conn, err := l.Accept(); err == nil {
			Serve(conn, echo)
		}
	})
	var pool Pool[int]
	defer pool.Close()
	var streams sync.WaitGroup
	for seed := range byte(4) {
		conn, err := pool.Open(t.Context(), 0, func(context.Context) (net.Conn, error) {
			conn, err := net.Dial("tcp", l.Addr().String())
			if err == nil {
				err = conn.(*net.TCPConn).SetWriteBuffer(64 << 10)
			}
			return conn, err
		})
		if err != nil {
			t.Fatal(err)
		}
		sent := make([]byte, 4<<20)
		rand.NewChaCha8([32]byte{seed}).Read(sent)
		streams.Go(func() {
			for rest := sent; len(rest) > 0; {
				piece := rest[:min(len(rest), 1+int(rest[0])<<10)]
				n := conn.(*stream).WriteNow([][]byte{piece[:len(piece)/3], piece[len(piece)/3:]})
				conn.Write(piece[n:min(n+1, len(piece))])
				rest = rest[min(n+1, len(piece)):]
				runtime.Gosched()
			}
		})
		streams.Go(func() {
			got := make([]byte, len(sent))
			if _, err := io.ReadFull(conn, got); err != nil || !bytes.Equal(got, sent) {
				t.Errorf("stream %d: the echo differs, %v", seed, err)
				pool.Close()
			}
		})
	}
	streams.Wait()
}
