package age

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/internal/plumbing/kv"
	"amqpd/queue"
)

// Host is what a Book needs from the broker.
type Host interface {
	// WithReplica calls f under the lock of this node's replica of a queue, and reports whether there is one.
	WithReplica(id uint64, f func(*Handle, *queue.Queue)) bool
	// LeaderOf returns the other node that leads a queue, or "".
	LeaderOf(id uint64) string
	// Ask calls Book.Answer on another node.
	Ask(node string, ids []uint64) (map[uint64][]byte, error)
}

// Book holds the timelines of a node's non-empty replicas. Its lock is taken after a replica's.
type Book struct {
	host Host
	db   *kv.DB // nil if nothing is saved

	mu      sync.Mutex
	records map[uint64]*record // by queue ID
	loaded  map[uint64][]byte  // saved timelines that no replica has claimed
	stopped int64              // when the previous run last wrote
}

// record is a timeline with its bookkeeping. It outlives a change between leader and follower.
type record struct {
	line    timeline    // guarded by the replica's lock
	changed atomic.Bool // the next round must visit it
	saved   bool        // the file has it; only rounds use it
	missed  bool        // the last round found no replica; likewise
}

// Handle is a replica's access to its timeline, guarded by the replica's lock. The zero value is ready for use.
type Handle struct {
	record *record
	next   uint64 // the queue's next number at the last Note, or 0 if it was empty
}

// Open loads the timelines in db, which may be nil. Recovered messages that they lack count as having arrived at
// the time stopped.
func Open(host Host, db *kv.DB, stopped int64) *Book {
	b := &Book{host: host, db: db, stopped: stopped, records: map[uint64]*record{}, loaded: map[uint64][]byte{}}
	if db != nil {
		_ = db.Ascend(nil, func(key, value []byte) bool { // without the file, stopped applies to all
			if len(key) == 8 {
				b.loaded[binary.BigEndian.Uint64(key)] = slices.Clone(value)
			}
			return true
		})
	}
	return b
}

// Restore gives a replica that was just recovered its saved timeline.
func (b *Book) Restore(id uint64, q *queue.Queue) {
	if q.Empty() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	r := &record{line: decode(b.loaded[id]), saved: b.loaded[id] != nil}
	r.changed.Store(r.line.end() != q.NextSeq())
	r.line.update(q, b.stopped, nil)
	b.records[id] = r
	delete(b.loaded, id)
}

// Note must follow each operation on a replica. moved lists the entries that the operation renumbered.
func (b *Book) Note(h *Handle, id uint64, q *queue.Queue, now int64, moved []queue.Renumbered) {
	next := q.NextSeq()
	if q.Empty() {
		next = 0
	}
	if next == h.next {
		return
	}
	if h.record == nil {
		h.record = b.recordOf(id)
	}
	h.next = next
	r := h.record
	if next != 0 {
		r.line.update(q, now, moved)
	}
	if !r.changed.Load() {
		r.changed.Store(true)
	}
}

func (b *Book) recordOf(id uint64) *record {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.records[id] == nil {
		b.records[id] = new(record)
	}
	return b.records[id]
}

// Oldest returns when a replica's oldest ready or unacknowledged message arrived, or 0 if it has none.
func (b *Book) Oldest(h *Handle, id uint64, q *queue.Queue) int64 {
	if q.Ready()+q.Unacked() == 0 {
		return 0
	}
	if h.record == nil {
		h.record = b.recordOf(id)
	}
	return h.record.line.oldest(q)
}

// Arrival estimates when a replica's message arrived, or returns 0 if that is unknown.
func (b *Book) Arrival(h *Handle, id, seq uint64) int64 {
	if h.record == nil {
		h.record = b.recordOf(id)
	}
	return h.record.line.arrival(seq, 0)
}

// Answer returns the encoded timelines of the given queues, for a follower.
func (b *Book) Answer(ids []uint64) map[uint64][]byte {
	lines := map[uint64][]byte{}
	for _, id := range ids {
		b.host.WithReplica(id, func(_ *Handle, q *queue.Queue) { lines[id] = b.recordOf(id).line.encode(q) })
	}
	return lines
}
