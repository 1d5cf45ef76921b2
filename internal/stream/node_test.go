package stream

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/kv"
	"amqpd/store"
)

// node is a store with its streams.
type node struct {
	t     testing.TB
	fs    disk.FS
	dir   string
	o     Options
	store *store.Store
	set   atomic.Pointer[Set]
	w     Writer

	running *atomic.Pointer[node] // nil after stop, so that a test with thousands of nodes does not keep their memory

	mu    sync.Mutex
	lost  []uint64
	fatal error
	lines bytes.Buffer
}

// smallLimits make the mover work on little data.
var smallLimits = limits{
	write: 2 << 10, sync: 16 << 10, age: time.Minute, pressure: 1 << 20, behind: 1 << 20, crowded: 2 << 20,
	unflushed: 1 << 20, busy: 8 << 10, idle: 5 * time.Second,
	tick: 500 * time.Millisecond, checkpoint: time.Second, scanDelay: time.Hour,
}

// start opens a node on fsys and recovers the given replicas. The test's end stops it.
func start(t testing.TB, fsys disk.FS, o Options, numbers ...uint64) *node {
	t.Helper()
	n := &node{t: t, fs: fsys, dir: "/data"}
	segmentSize := 256 << 10
	if o.Dir != "" {
		n.dir, segmentSize = o.Dir, 0
	}
	log := slog.New(slog.NewTextHandler(n, nil))
	var err error
	n.store, err = store.Open(store.Options{
		Dir: n.dir, FS: fsys, SegmentSize: segmentSize, Log: log,
		Durable: func(lsn store.LSN) {
			if s := n.set.Load(); s != nil {
				s.Durable(lsn)
			}
		},
		Fatal: func(err error) { n.mu.Lock(); n.fatal = err; n.mu.Unlock() },
	})
	if err != nil {
		t.Fatal(err)
	}
	n.o = o
	o.Dir, o.FS, o.Store, o.Log = n.dir, fsys, n.store, log
	o.Lost = func(number uint64) { n.lost = append(n.lost, number) }
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	n.set.Store(s)
	running := new(atomic.Pointer[node])
	running.Store(n)
	n.running = running
	t.Cleanup(func() {
		if n := running.Load(); n != nil {
			n.stop()
		}
	})
	for _, number := range numbers {
		s.Log(number)
	}
	s.RecoveryDone()
	n.store.RecoveryDone()
	return n
}

func (n *node) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lines.Write(p)
}

func (n *node) logged(text string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Count(n.lines.String(), text)
}

func (n *node) failure() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.fatal
}

func (n *node) stop() {
	n.running.Store(nil)
	_ = n.set.Load().Close()
	_ = n.store.Close() // tests of failures check them themselves
}

// restart stops the node cleanly and starts it again.
func (n *node) restart(numbers ...uint64) *node {
	n.t.Helper()
	n.stop()
	return start(n.t, n.fs, n.o, numbers...)
}

// single returns a replica that commits whatever is durable.
func (n *node) single(number uint64) *Log {
	l := n.set.Load().Log(number)
	l.Allow(Unlimited)
	return l
}

// write runs a batch of appends and waits until they are durable.
func (n *node) write(l *Log, batch func(w *Writer)) {
	n.w.Begin(l, n.store, time.Now().UnixMilli())
	batch(&n.w)
	n.w.End()
	n.flush(l)
}

func (n *node) flush(l *Log) {
	l.Logged()
	lsn := n.store.End()
	n.store.Wait(lsn)
	n.set.Load().Durable(n.store.Durable())
	l.reach(n.store.Durable(), false) // the committer may be in the middle of its call
}

// publish appends one chunk with the given messages.
func (n *node) publish(l *Log, messages ...string) {
	n.write(l, func(w *Writer) {
		for _, m := range messages {
			w.Add(plain(m))
		}
	})
}

// fill appends chunks of one message each, of size bytes, which starts with its offset.
func (n *node) fill(l *Log, chunks, size int) {
	for range chunks {
		n.publish(l, numbered(l.Stats().EndOffset, size))
	}
}

func numbered(offset uint64, size int) string { return fmt.Sprintf("%-*d", size, offset) }

func plain(message string) *Entry {
	return &Entry{Data: be.AppendUint32(nil, uint32(len(message))), Body: []byte(message), Messages: 1}
}

// drain lets the mover sync every committed tail and write the checkpoint. It needs a synctest bubble.
func drain() {
	time.Sleep(2 * time.Minute)
	synctest.Wait()
}

// readAll returns the messages that a reader has left, by offset.
func readAll(t testing.TB, r *Reader) map[uint64]string {
	t.Helper()
	defer r.Done()
	all := map[uint64]string{}
	for {
		record, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		if record == nil {
			return all
		}
		offset := record.First()
		for e := range record.Entries() {
			if _, twice := all[offset]; twice {
				t.Fatalf("offset %d came twice", offset)
			}
			all[offset] = string(e.Data[4:])
			offset += uint64(e.Messages)
		}
	}
}

// expectOffsets checks that l has the messages of fill in [from, to), except for the missing ones.
func expectOffsets(t testing.TB, l *Log, from, to uint64, missing ...uint64) {
	t.Helper()
	all := readAll(t, l.Read(0))
	var want []uint64
	for offset := from; offset < to; offset++ {
		if !slices.Contains(missing, offset) {
			want = append(want, offset)
		}
	}
	if got := slices.Sorted(maps.Keys(all)); !slices.Equal(got, want) {
		t.Fatalf("the offsets are %v, want %v", got, want)
	}
	for offset, message := range all {
		if message != numbered(offset, len(message)) {
			t.Fatalf("offset %d has %.20q", offset, message)
		}
	}
}

// memoryCheckpoint is a checkpoint that outlives a MemoryFS, as the real one bypasses it.
type memoryCheckpoint struct {
	mu    sync.Mutex
	pairs map[string][]byte
	fail  error // of Write
}

func (c *memoryCheckpoint) Ascend(_ []byte, f func(key, value []byte) bool) error {
	for key, value := range c.clone().pairs {
		f([]byte(key), value)
	}
	return nil
}

func (c *memoryCheckpoint) Write(changes []kv.Pair) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fail != nil {
		return c.fail
	}
	if c.pairs == nil {
		c.pairs = map[string][]byte{}
	}
	for _, p := range changes {
		if c.pairs[string(p.Key)] = p.Value; p.Value == nil {
			delete(c.pairs, string(p.Key))
		}
	}
	return nil
}

func (c *memoryCheckpoint) Clear() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pairs = nil
	return nil
}

func (c *memoryCheckpoint) Close() {}

func (c *memoryCheckpoint) clone() *memoryCheckpoint {
	c.mu.Lock()
	defer c.mu.Unlock()
	return &memoryCheckpoint{pairs: maps.Clone(c.pairs)}
}

// segmentFiles lists the segment files in fsys.
func segmentFiles(fsys *disk.MemoryFS) []string {
	return slices.DeleteFunc(fsys.Names(), func(name string) bool { return !strings.HasSuffix(name, segmentSuffix) })
}

// bothWays runs a test in a bubble, with a checkpoint and without one.
func bothWays(t *testing.T, test func(t *testing.T, fsys *disk.MemoryFS, o Options)) {
	for name, c := range map[string]checkpoint{"checkpoint": &memoryCheckpoint{}, "heads": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, disk.NewMemoryFS(), Options{checkpoint: c}) })
		})
	}
}
