package stream

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/testseed"
)

var seeds = flag.Int("seeds", 12, "number of random histories in TestRandomOperations")

// TestRandomOperations runs random appends, commits, cuts, limits, disk errors and power cuts on two
// streams, and compares every answer with a list of the records.
func TestRandomOperations(t *testing.T) {
	for seed := 0; seed < *seeds; seed += stride(1) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &history{
					t: t, rand: rand.New(rand.NewPCG(uint64(seed), 0)), tears: testseed.New(),
					memory: disk.NewMemoryFS(), saved: &memoryCheckpoint{},
				}
				h.streams = []*model{{number: 1}, {number: 2}}
				h.open()
				for range 400 {
					h.step()
				}
				h.powerCut()
			})
		})
	}
}

// history is one random run.
type history struct {
	t       *testing.T
	rand    *rand.Rand
	tears   *rand.Rand // for the power cuts that other goroutines meet, so that those do not disturb rand
	memory  *disk.MemoryFS
	saved   *memoryCheckpoint
	n       *node
	streams []*model

	mu      sync.Mutex
	fuse    int   // operations on stream files until the next fault, or 0
	fault   error // what happens then; nil is a power cut
	crashed *disk.MemoryFS
	crashAt *memoryCheckpoint
}

// model is what a stream must contain.
type model struct {
	number    uint64
	l         *Log
	records   []Record // by position, from 1
	durable   uint64   // the records before this position must survive a crash
	allowed   uint64
	epoch     uint64
	jumps     uint32
	retention Retention
	follower  *Reader // reads on through all steps
	followed  uint64  // the offset that it wants
}

func (m *model) end() uint64 { return uint64(len(m.records)) + 1 }

// before injects the fault when the fuse has burnt down. It runs in the mover or the committer.
func (h *history) before(op disk.Op) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fuse == 0 || !op.Kind.Changes() || !strings.Contains(op.Name, "streams") {
		return nil
	}
	if h.fuse--; h.fuse > 0 {
		return nil
	}
	if h.fault == nil {
		h.crashed, h.crashAt = h.memory.Crash(h.tears.IntN), h.saved.clone()
	}
	return h.fault
}

func (h *history) open() {
	h.n = start(h.t, &disk.FaultyFS{FS: h.memory, Before: h.before}, Options{checkpoint: h.saved, limits: &smallLimits}, 1, 2)
	if len(h.n.lost) > 0 || h.n.failure() != nil {
		h.t.Fatalf("lost %v, failure %v\n%s", h.n.lost, h.n.failure(), &h.n.lines)
	}
	for _, m := range h.streams {
		m.l = h.n.set.Load().Log(m.number)
		if end := m.l.End(); end < m.durable || end > m.end() {
			h.t.Fatalf("stream %d ends at %d; %d was durable, and %d appended", m.number, end, m.durable, m.end())
		}
		m.records, m.durable = m.records[:m.l.End()-1], m.l.End()
		m.allowed = max(min(m.allowed, m.end()), 1)
		m.l.Allow(m.allowed)
		m.epoch++
		m.l.Lead(m.epoch, m.jumps)
		m.retention, m.follower, m.followed = Retention{-1, -1, -1}, m.l.Read(0), 0
		h.check(m)
	}
}

func (h *history) step() {
	m := h.streams[h.rand.IntN(len(h.streams))]
	switch n := h.rand.IntN(100); {
	case n < 45:
		h.append(m)
	case n < 65:
		m.allowed = max(m.allowed, m.end()-uint64(h.rand.IntN(min(4, int(m.end())))))
		m.l.Allow(m.allowed)
	case n < 70:
		h.cut(m)
	case n < 74:
		m.retention = Retention{pick(h.rand, int64(-1), -1, 100_000, 400_000), pick(h.rand, int64(-1), -1, 200_000), pick(h.rand, int64(-1), 0, 3000, 150_000)}
		m.l.Configure(m.retention)
	case n < 80:
		time.Sleep(pick(h.rand, time.Millisecond, time.Second, 70*time.Second))
		m.l.Tick(h.n.store, time.Now().UnixMilli())
		h.appended(m)
	case n < 81:
		m.jumps++
		m.l.Lead(m.epoch, m.jumps)
	case n < 85:
		h.mu.Lock()
		h.fuse, h.fault = 1+h.rand.IntN(12), pick[error](h.rand, nil, nil, syscall.ENOSPC, syscall.ENOSPC, syscall.EIO)
		h.mu.Unlock()
	case n < 86:
		h.powerCut()
	case n < 87:
		h.reopen(h.memory, h.saved)
	default:
		h.check(m)
	}
	synctest.Wait()
	switch {
	case h.crashed != nil:
		h.reopen(h.crashed, h.crashAt)
	case h.n.failure() != nil:
		h.reopen(h.memory.Kill(), h.saved.clone())
	default:
		for _, m := range h.streams {
			m.l.mu.Lock()
			m.durable = m.l.durable
			m.l.mu.Unlock()
		}
	}
}

func pick[T any](r *rand.Rand, among ...T) T { return among[r.IntN(len(among))] }

func (h *history) powerCut() {
	h.n.store.Wait(h.n.store.Durable())
	synctest.Wait()
	h.reopen(h.memory.Crash(h.rand.IntN), pick(h.rand, h.saved.clone(), h.saved.clone(), &memoryCheckpoint{}))
}

func (h *history) reopen(memory *disk.MemoryFS, saved *memoryCheckpoint) {
	h.mu.Lock()
	h.fuse, h.crashed = 0, nil
	h.mu.Unlock()
	for _, m := range h.streams {
		m.follower.Done()
	}
	h.n.stop()
	h.memory, h.saved = memory, saved
	h.open()
}

func (h *history) append(m *model) {
	w := &h.n.w
	w.Begin(m.l, h.n.store, time.Now().UnixMilli()-h.rand.Int64N(3))
	for range h.rand.IntN(5) {
		if h.rand.IntN(3) == 0 {
			w.SetSequence(pick(h.rand, "p", "q", "r"), h.rand.Uint64())
		}
		w.Add(plain(numbered(h.rand.Uint64(), pick(h.rand, 20, 20, 300, 3000, 40_000))))
	}
	if h.rand.IntN(4) == 0 {
		w.StoreOffset(pick(h.rand, "a", "b"), h.rand.Uint64())
	}
	if h.rand.IntN(4) == 0 {
		name := pick(h.rand, "a", "p")
		w.Forget(Selection{Producers: name == "p", Name: name, Prefix: h.rand.IntN(2) == 0}, nil)
	}
	w.Mark()
	w.End()
	h.appended(m)
}

// appended adds the new records to the model, and usually waits until they are durable.
func (h *history) appended(m *model) {
	r := m.l.Records(m.end())
	defer r.Done()
	for m.end() < m.l.End() {
		record, err := r.Next()
		if err == nil {
			record, err = ParseRecord(slices.Clone(record))
		}
		if err != nil || record.Position() != m.end() || record.Epoch() != m.epoch {
			h.t.Fatalf("reading the new record %d: %v", m.end(), err)
		}
		m.records = append(m.records, record)
	}
	if m.l.Logged(); h.rand.IntN(4) > 0 {
		h.n.flush(m.l)
	}
}

func (h *history) cut(m *model) {
	if commit := m.l.Commit(); commit > 1 {
		if err := m.l.Cut(h.n.store, commit-1); !errors.Is(err, ErrCommitted) {
			h.t.Fatalf("cutting a committed record: %v", err)
		}
	}
	position := m.allowed + h.rand.Uint64N(m.end()-m.allowed+1)
	if err := m.l.Cut(h.n.store, position); err != nil {
		h.t.Fatal(err)
	}
	m.records, m.durable = m.records[:position-1], min(m.durable, position)
	m.epoch++
	m.l.Lead(m.epoch, m.jumps)
	h.mu.Lock()
	h.fuse = 0 // the model cannot bring back records whose cut is lost
	h.mu.Unlock()
	h.n.flush(m.l)
}

// check compares everything that the log can tell with the model.
func (h *history) check(m *model) {
	synctest.Wait()
	first, commit := m.l.First(), m.l.Commit()
	if m.l.End() != m.end() || commit > m.allowed || commit < min(m.allowed, m.durable) || first > commit {
		h.t.Fatalf("first %d, commit %d, end %d; the model has allowed %d, durable %d, end %d", first, commit, m.l.End(), m.allowed, m.durable, m.end())
	}
	from := first + h.rand.Uint64N(m.end()-first+1)
	r := m.l.Records(from)
	defer r.Done()
	for _, want := range append(slices.Clone(m.records[from-1:]), nil) {
		if got, err := r.Next(); err != nil || !bytes.Equal(got, want) {
			h.t.Fatalf("reading records from %d: a record differs, or %v", from, err)
		}
	}
	h.checkState(m, first)
	chunks := slices.DeleteFunc(slices.Clone(m.records[first-1:commit-1]), func(r Record) bool { return r.kind() != kindChunk })
	h.checkStats(m, chunks, commit)
	m.followed = h.checkReader(m.follower, chunks, m.followed)
	if len(chunks) == 0 {
		return
	}
	target := pick(h.rand, chunks...)
	offset := target.First() + h.rand.Uint64N(uint64(target.messages())+1)
	h.checkReader(m.l.Read(offset), chunks, offset)
	at := target.Time() + h.rand.Int64N(2)
	want := m.records[commit-2].Next()
	if i := slices.IndexFunc(chunks, func(r Record) bool { return r.Time() >= at }); i >= 0 {
		want = chunks[i].First()
	}
	if got, err := m.l.OffsetAt(at); got != want || err != nil {
		h.t.Fatalf("the offset at %d is %d, %v; want %d", at, got, err, want)
	}
}

// checkReader checks that r returns the chunks from offset on, and returns the offset after them.
func (h *history) checkReader(r *Reader, chunks []Record, offset uint64) uint64 {
	defer r.Done()
	for _, want := range chunks {
		if want.Next() <= offset {
			continue
		}
		if got, err := r.Next(); err != nil || !bytes.Equal(got, want) {
			h.t.Fatalf("reading at offset %d: the chunk differs, or %v", offset, err)
		}
		offset = want.Next()
	}
	if got, err := r.Next(); got != nil || err != nil {
		h.t.Fatalf("reading past offset %d: a chunk, or %v", offset, err)
	}
	return offset
}

func (h *history) checkState(m *model, first uint64) {
	tracked, epochs := [tableCount]map[string]uint64{{}, {}}, []Epoch{{0, 0}}
	for _, r := range m.records {
		eachUpdate(r.updates(), func(op operation, t table, name []byte, value uint64) {
			tracked[t][string(name)] = value
			if op != opSet { // no name is a prefix of another
				delete(tracked[t], string(name))
			}
		})
		if r.Position() < first {
			epochs = []Epoch{{r.Epoch(), r.Position()}}
		} else if r.Epoch() != epochs[len(epochs)-1].Epoch {
			epochs = append(epochs, Epoch{r.Epoch(), r.Position()})
		}
	}
	if producers, offsets := m.l.Tracked(); !maps.Equal(producers, tracked[sequences]) || !maps.Equal(offsets, tracked[storedOffsets]) {
		h.t.Fatalf("tracked are %v and %v, want %v", producers, offsets, tracked)
	}
	if got := m.l.Epochs(); !slices.Equal(got, epochs) {
		h.t.Fatalf("the epochs are %v, want %v", got, epochs)
	}
	b, err := m.l.Head()
	if err != nil {
		h.t.Fatal(err)
	}
	if head, err := parseHead(b); err != nil || head.position != first || head.epochs[len(head.epochs)-1].Epoch != epochs[0].Epoch {
		h.t.Fatalf("the head is %+v, %v; the stream begins at %d", head, err, first)
	}
}

func (h *history) checkStats(m *model, chunks []Record, commit uint64) {
	got := m.l.Stats()
	want := Stats{Segments: got.Segments}
	if commit > 1 {
		want.NextOffset = m.records[commit-2].Next()
	}
	want.FirstOffset, want.LastChunk, want.EndOffset = want.NextOffset, want.NextOffset, want.NextOffset
	for _, r := range m.records[m.l.First()-1:] {
		want.Bytes, want.EndOffset = want.Bytes+int64(len(r)), r.Next()
		if r.Position() >= commit {
			want.Pending += uint64(r.messages())
		}
	}
	for i, r := range chunks {
		if i == 0 {
			want.FirstOffset, want.FirstTime = r.First(), r.Time()
		}
		if between := m.l.Between(0, r.First()); between != want.Messages {
			h.t.Fatalf("%d messages are before offset %d, want %d", between, r.First(), want.Messages)
		}
		want.LastChunk, want.LastTime, want.Messages = r.First(), r.Time(), want.Messages+uint64(r.messages())
	}
	if got != want {
		h.t.Fatalf("the statistics are\n%+v, want\n%+v", got, want)
	}
}
