package bench

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
)

// BenchmarkFloor measures the least that one persistent confirm can take: an append with its sync, and the same
// behind a round trip through sockets that block, so that each end has a thread of its own to wake.
func BenchmarkFloor(b *testing.B) {
	b.Run("sync", func(b *testing.B) { reportMedian(b, appender(b)) })
	b.Run("confirm", func(b *testing.B) {
		client, server := socketPair(b)
		commit, ended := appender(b), make(chan struct{})
		go func() {
			defer close(ended)
			defer server.Close()
			for message := make([]byte, recordSize); ; {
				if _, err := io.ReadFull(server, message); err != nil || commit() != nil {
					return
				}
				_, _ = server.Write(message[:1])
			}
		}()
		message := make([]byte, recordSize)
		reportMedian(b, func() error {
			_, _ = client.Write(message)
			_, err := io.ReadFull(client, message[:1])
			return err
		})
		client.Close()
		<-ended
	})
}

// recordSize is what a small message adds to the log, in bytes.
const recordSize = 160

// appender returns a function that appends a record to a preallocated file and syncs it, as the store does.
func appender(b *testing.B) func() error {
	f, err := disk.SystemFS{}.Create(filepath.Join(b.TempDir(), "log"))
	if err == nil {
		err = f.Allocate(64 << 20)
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { f.Close() })
	record, end := make([]byte, recordSize), int64(0)
	return func() error {
		if _, err := f.WriteAt(record, end); err != nil {
			return err
		}
		end += recordSize
		return f.Sync()
	}
}

// socketPair returns the ends of a TCP connection, in blocking mode.
func socketPair(b *testing.B) (client, server *os.File) {
	blocking := func(c net.Conn, err error) *os.File {
		if err != nil {
			b.Fatal(err)
		}
		defer c.Close()
		f, err := c.(*net.TCPConn).File()
		if err != nil {
			b.Fatal(err)
		}
		defer f.Close()
		fd, err := syscall.Dup(int(f.Fd()))
		if err != nil || syscall.SetNonblock(fd, false) != nil {
			b.Fatal("cannot make the socket block: ", err)
		}
		return os.NewFile(uintptr(fd), "socket")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	return blocking(net.Dial("tcp", l.Addr().String())), blocking(l.Accept())
}

func reportMedian(b *testing.B, step func() error) {
	var took []time.Duration
	for b.Loop() {
		began := time.Now()
		if err := step(); err != nil {
			b.Fatal(err)
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Microseconds()), "median-µs")
}
