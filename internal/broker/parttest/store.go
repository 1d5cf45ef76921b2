package parttest

import (
	"encoding/binary"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/stream"
	"amqpd/store"
)

// Store opens a store on fs, which is closed at the end of the test. The caller ends its recovery. durable may be nil.
func Store(t testing.TB, fs disk.FS, durable func(store.LSN)) *store.Store {
	t.Helper()
	s, err := store.Open(store.Options{Dir: "/data", FS: fs, SegmentSize: 1 << 20, Durable: durable, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// Stream is a stream's log on a store of its own in memory.
type Stream struct {
	*stream.Log
	store *store.Store
}

// NewStream returns an empty stream without replicas.
func NewStream(t testing.TB) *Stream {
	t.Helper()
	var opened atomic.Pointer[stream.Set]
	fs := disk.NewMemoryFS()
	s := Store(t, fs, func(upTo store.LSN) {
		if set := opened.Load(); set != nil {
			set.Durable(upTo)
		}
	})
	set, err := stream.Open(stream.Options{Dir: "/data", FS: fs, Store: s})
	if err != nil {
		t.Fatal(err)
	}
	opened.Store(set)
	t.Cleanup(func() { _ = set.Close() })
	l := set.Log(1)
	l.Allow(stream.Unlimited)
	set.RecoveryDone()
	s.RecoveryDone()
	return &Stream{l, s}
}

// Write appends what f writes, and asks for its commit.
func (s *Stream) Write(f func(*stream.Writer)) {
	var w stream.Writer
	w.Begin(s.Log, s.store, time.Now().UnixMilli())
	f(&w)
	w.End()
	s.Logged()
	s.store.Kick()
}

// Add appends n chunks with one message of size bytes each.
func (s *Stream) Add(n, size int) {
	e := stream.Entry{Messages: 1, Data: append(binary.BigEndian.AppendUint32(nil, uint32(size)), make([]byte, size)...)}
	s.Write(func(w *stream.Writer) {
		for range n {
			w.Add(&e)
			w.Split()
		}
	})
}
