package backlog

import (
	"hash/crc32"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"amqpd/test/internal/must"
)

// BenchmarkFloor measures the CPU time that no broker can avoid for a message. One thread reads bytes from a socket and
// writes them to another, without parsing or copying them. For persistent messages it also checksums them, overwrites a
// file with them, and syncs once per 5 MB.
func BenchmarkFloor(b *testing.B) {
	b.Run("transient 1 MB", func(b *testing.B) { floor(b, 1<<20, 1, nil) })
	b.Run("persistent 10 KB", func(b *testing.B) {
		const size, perRead, perSync, perFile = 10 << 10, 25, 20, 260
		f, err := os.Create(filepath.Join(b.TempDir(), "log"))
		must.OK(b, err)
		defer f.Close()
		table, reads := crc32.MakeTable(crc32.Castagnoli), 0
		keep := func(p []byte) {
			crc32.Checksum(p, table)
			_, err := f.WriteAt(p, int64(reads%perFile*len(p)))
			if reads++; err == nil && reads%perSync == 0 {
				err = syscall.Fdatasync(int(f.Fd()))
			}
			must.OK(b, err)
		}
		for range perFile {
			keep(make([]byte, size*perRead))
		}
		floor(b, size, perRead, keep)
	})
}

func floor(b *testing.B, size, perRead int, keep func([]byte)) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must.OK(b, err)
	defer l.Close()
	peer := func(step func(net.Conn, []byte) (int, error)) net.Conn {
		far, err := net.Dial("tcp", l.Addr().String())
		must.OK(b, err)
		go func() {
			defer far.Close()
			for p, err := make([]byte, 1<<20), error(nil); err == nil; {
				_, err = step(far, p)
			}
		}()
		near, err := l.Accept()
		must.OK(b, err)
		b.Cleanup(func() { near.Close() })
		return near
	}
	from, to, p := peer(net.Conn.Write), peer(net.Conn.Read), make([]byte, size*perRead)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	began := threadTime(b)
	for b.Loop() {
		_, err := io.ReadFull(from, p)
		must.OK(b, err)
		if keep != nil {
			keep(p)
		}
		_, err = to.Write(p)
		must.OK(b, err)
	}
	b.ReportMetric((threadTime(b)-began).Seconds()*1e6/float64(b.N*perRead), "µs-CPU/message")
}

func threadTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	must.OK(b, syscall.Getrusage(syscall.RUSAGE_THREAD, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
