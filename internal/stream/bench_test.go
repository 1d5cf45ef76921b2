package stream

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
)

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// load appends chunks as fast as the disk takes them.
func (n *node) load(l *Log, chunks, entries int, e *Entry) {
	for i := range chunks {
		n.store.Throttle()
		n.set.Load().Throttle()
		n.w.Begin(l, n.store, int64(i))
		for range entries {
			n.w.Add(e)
		}
		n.w.End()
		l.Logged()
	}
	n.flush(l)
}

var shapes = []struct{ entries, size int }{{1, 100}, {100, 100}, {100, 1000}}

// BenchmarkPublish reports the process's CPU time for a message, which includes the store and the mover.
func BenchmarkPublish(b *testing.B) {
	for _, s := range shapes {
		b.Run(fmt.Sprintf("%dx%d", s.entries, s.size), func(b *testing.B) {
			n := start(b, disk.SystemFS{}, Options{Dir: b.TempDir()})
			l, before := n.single(1), cpuTime()
			b.ResetTimer()
			n.load(l, b.N/s.entries, s.entries, plain(numbered(0, s.size)))
			b.ReportMetric(float64(cpuTime()-before)/float64(b.N), "cpu-ns/op")
		})
	}
}

// BenchmarkReplay reads messages from a segment in the page cache.
func BenchmarkReplay(b *testing.B) {
	for _, s := range shapes {
		b.Run(fmt.Sprintf("%dx%d", s.entries, s.size), func(b *testing.B) {
			n := start(b, disk.SystemFS{}, Options{Dir: b.TempDir()})
			l := n.single(1)
			n.load(l, 64<<20/(s.entries*s.size+minRecord), s.entries, plain(numbered(0, s.size)))
			r := l.Read(0)
			b.ResetTimer()
			for i := 0; i < b.N; i += s.entries {
				if record, _, err := r.NextExtent(nil); err != nil {
					b.Fatal(err)
				} else if record == nil {
					r.Done()
					r = l.Read(0)
				}
			}
			r.Done()
		})
	}
}

func BenchmarkSeekByTime(b *testing.B) {
	n := start(b, disk.SystemFS{}, Options{Dir: b.TempDir()})
	l := n.single(1)
	const chunks = 40_000
	n.load(l, chunks, 100, plain(numbered(0, 100)))
	for i := 0; b.Loop(); i++ {
		if _, err := l.OffsetAt(int64(i * 7919 % chunks)); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkRecovery starts a node with 10,000 streams, each with a segment and a tail of 25 chunks.
func BenchmarkRecovery(b *testing.B) {
	numbers := make([]uint64, 10_000)
	for i := range numbers {
		numbers[i] = uint64(i)
	}
	eager := defaultLimits
	eager.age = 0
	n := start(b, disk.SystemFS{}, Options{Dir: b.TempDir(), limits: &eager}, numbers...)
	round := func(r int) {
		for _, number := range numbers {
			l := n.single(number * uint64(2*r*5+1) % uint64(len(numbers)))
			n.w.Begin(l, n.store, 1)
			n.w.Add(plain(numbered(0, 100)))
			n.w.End()
			l.Logged()
		}
	}
	began, before := time.Now(), cpuTime()
	for round(0); n.set.Load().Stats().TailBytes > 0; {
		time.Sleep(10 * time.Millisecond)
	}
	b.Logf("creating the segments took %v, and %v of CPU time", time.Since(began), cpuTime()-before)
	n.o.limits = nil
	n = n.restart(numbers...)
	for r := range 25 {
		round(r)
	}
	n.stop()
	if _, err := os.Stat(filepath.Join(n.dir, "streams", checkpointName)); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		n = n.restart(numbers...)
		b.StopTimer()
		n.stop()
		b.StartTimer()
	}
}
