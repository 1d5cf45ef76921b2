package store

import (
	"testing"

	"amqpd/internal/plumbing/disk"
)

// benchStore opens a store on an in-memory disk, so that benchmarks measure the code and not the disk.
func benchStore(b *testing.B) *Store {
	drive := disk.NewMemoryFS()
	drive.Steady() // do not track unsynced data, which would grow in a long run
	o := testOptions(b, "data")
	o.FS, o.SegmentSize, o.TailMemory = drive, defaultSegmentSize, 0
	s, err := Open(o)
	if err != nil {
		b.Fatal(err)
	}
	s.RecoveryDone()
	b.Cleanup(func() { closeStore(b, s) })
	return s
}

// throttle periodically calls Throttle, as a publisher does before each batch.
func throttle(s *Store, n *int) {
	if *n++; *n%64 == 0 {
		s.Throttle()
	}
}

func BenchmarkPutTransient16(b *testing.B) {
	s := benchStore(b)
	payload := make([]byte, 16)
	b.ReportAllocs()
	for b.Loop() {
		s.Release(s.PutTransient(payload, nil, nil))
	}
}

func BenchmarkPutDurable16(b *testing.B) {
	s := benchStore(b)
	payload, n := make([]byte, 16), 0
	b.ReportAllocs()
	for b.Loop() {
		s.Release(s.PutDurable(payload, nil, nil))
		throttle(s, &n)
	}
}

func BenchmarkPutDurable1K(b *testing.B) {
	s := benchStore(b)
	payload, n := make([]byte, 1024), 0
	b.ReportAllocs()
	b.SetBytes(1024)
	for b.Loop() {
		s.Release(s.PutDurable(payload, nil, nil))
		throttle(s, &n)
	}
}

// BenchmarkPutEnqueueSettle measures the life cycle of a single persistent message.
func BenchmarkPutEnqueueSettle(b *testing.B) {
	s := benchStore(b)
	payload, n := make([]byte, 16), 0
	seq := uint64(0)
	b.ReportAllocs()
	for b.Loop() {
		p := s.PutDurable(payload, nil, nil)
		s.Enqueue(1, []Entry{{Seq: seq, Pos: p, Size: 16}})
		s.Settle(1, []Range{{seq, seq}})
		s.Release(p)
		seq++
		throttle(s, &n)
	}
}

// BenchmarkPutEnqueueSettle64 measures the life cycle in batches of 64, and reports the cost per
// message.
func BenchmarkPutEnqueueSettle64(b *testing.B) {
	s := benchStore(b)
	payload := make([]byte, 16)
	entries, ps := make([]Entry, 64), make([]Pos, 64)
	seq := uint64(0)
	b.ReportAllocs()
	n := 0
	for b.Loop() {
		if n++; n%64 != 0 {
			continue
		}
		for i := range entries {
			ps[i] = s.PutDurable(payload, nil, nil)
			entries[i] = Entry{Seq: seq, Pos: ps[i], Size: 16}
			seq++
		}
		s.Enqueue(1, entries)
		s.Settle(1, []Range{{entries[0].Seq, seq - 1}})
		s.ReleaseAll(ps)
		s.Throttle()
	}
}

func benchmarkRead(b *testing.B, tail int) {
	o := testOptions(b, b.TempDir())
	o.SegmentSize, o.TailMemory = defaultSegmentSize, tail
	s, err := Open(o)
	if err != nil {
		b.Fatal(err)
	}
	defer closeStore(b, s)
	payload := make([]byte, 1024)
	ps := make([]Pos, 40000)
	for i := range ps {
		ps[i] = s.PutDurable(payload, nil, nil)
	}
	s.Wait(s.End())
	r := s.NewReader()
	defer r.Done()
	b.ReportAllocs()
	b.SetBytes(1024)
	i := 0
	for b.Loop() {
		if _, err := r.Read(ps[i]); err != nil {
			b.Fatal(err)
		}
		if i++; i == len(ps) {
			i = 0
		}
	}
}

func BenchmarkReadTail(b *testing.B) { benchmarkRead(b, 128<<20) }
func BenchmarkReadDisk(b *testing.B) { benchmarkRead(b, 1<<20) }

func BenchmarkPutTransientParallel(b *testing.B) {
	s := benchStore(b)
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		payload := make([]byte, 16)
		for pb.Next() {
			s.Release(s.PutTransient(payload, nil, nil))
		}
	})
}

func BenchmarkPutDurableParallel(b *testing.B) {
	s := benchStore(b)
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		payload, n := make([]byte, 16), 0
		for pb.Next() {
			s.Release(s.PutDurable(payload, nil, nil))
			throttle(s, &n)
		}
	})
}

// BenchmarkCommit measures the time until a lone message is durable.
func BenchmarkCommit(b *testing.B) {
	s, err := Open(testOptions(b, b.TempDir()))
	if err != nil {
		b.Fatal(err)
	}
	s.RecoveryDone()
	defer closeStore(b, s)
	payload := make([]byte, 16)
	b.ReportAllocs()
	for b.Loop() {
		p := s.PutDurable(payload, nil, nil)
		s.Wait(s.End())
		s.Release(p)
	}
}
