package socket

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func nodePair(t testing.TB) (a, b *TCP) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	wrap := func(conn *net.TCPConn, err error) *TCP {
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return NewTCP(conn)
	}
	return wrap(net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))), wrap(l.AcceptTCP())
}

func TestTCP_CarriesAnySize(t *testing.T) {
	for _, size := range []int{0, 1, quietBytes, 8 << 20} {
		a, b := nodePair(t)
		want := make([]byte, size)
		rand.Read(want)
		written := make(chan error)
		go func() { written <- errors.Join(WriteAll(a, &net.Buffers{want}), a.Close()) }()
		got, err := io.ReadAll(b)
		err = errors.Join(err, <-written)
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %d of %d bytes: %v", len(got), size, err)
		}
	}
}

func TestTCP_FailsLikePackageNet(t *testing.T) {
	a, b := nodePair(t)
	fails := func(call func([]byte) (int, error), want error) {
		t.Helper()
		n, err := call([]byte{0})
		if n != 0 || !errors.Is(err, want) {
			t.Errorf("got %d, %v; want %v", n, err, want)
		}
	}
	_ = a.SetDeadline(time.Now().Add(time.Millisecond))
	fails(a.Read, os.ErrDeadlineExceeded)
	fails(a.Write, os.ErrDeadlineExceeded)
	_ = a.SetLinger(0)
	_ = a.Close()
	fails(a.Read, net.ErrClosed)
	fails(a.Write, net.ErrClosed)
	fails(b.Read, syscall.ECONNRESET)
	fails(b.Write, syscall.EPIPE)
}

func BenchmarkTCP_Read(b *testing.B) {
	from, to := nodePair(b)
	p := make([]byte, 1)
	b.ReportAllocs()
	go func() { _, _ = io.Copy(from, rand.Reader) }()
	for b.Loop() {
		must(to.Read(p))
	}
}

func TestQuietGate_OpensForOnePeriodOfFrequentReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g quietGate
		for _, reads := range []int{100, 2, quietReads - 1, 100, 100} {
			ordinary := 0
			for range reads {
				if !g.allows() {
					ordinary++
				}
			}
			if ordinary != min(reads, quietReads) {
				t.Errorf("%d of %d reads are ordinary", ordinary, reads)
			}
			time.Sleep(quietPeriod + 1)
		}
	})
}
