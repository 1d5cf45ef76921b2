package store

import (
	"fmt"
	"sync"

	"amqpd/internal/plumbing/varint"
)

// index tracks, for each queue, which sequence numbers are used, which are settled, and how far
// deliveries may have gone. It holds entries only until they move from the log to an index run (enqueued.go,
// run.go). Its size therefore depends on the number of queues and on how far out of order they are
// consumed, not on the number of queued messages.
//
// The committer applies each record before writing it, and at startup recovery applies the records
// after the checkpoint. Applying a record is idempotent, so a checkpoint may be more recent than the
// start of the replay.
type index struct {
	mu      sync.Mutex
	queues  map[uint64]*queueState
	dropped map[uint64]tombstone    // by queue; see dropped.go
	ends    map[uint32]*segmentEnds // by segment, until it is indexed; see drained.go

	enqueued enqueuedCopies

	last   uint64 // last and lastQ cache the previous record's queue
	lastQ  *queueState
	replay bool // set during replay, when records may already have been applied

	d       varint.Reader // decodes the current record; a field to avoid an allocation
	entries entryReader   // likewise

	// These callbacks receive the records that are not about queues. carried is called with a
	// message's original position and its current location.
	definitions func(lsn LSN, cs []Change)
	carried     func(pos, now Pos)
}

// queueState is the index's state for one queue.
type queueState struct {
	next      uint64 // greater than every sequence number used so far
	delivered uint64 // entries below this number may have been delivered
	settled   settledSet
	first     uint32 // no earlier segment has a record of the queue
}

func newIndex() *index {
	return &index{
		queues: map[uint64]*queueState{}, dropped: map[uint64]tombstone{}, ends: map[uint32]*segmentEnds{},
		enqueued: enqueuedCopies{segments: map[uint32]*enqueuedCopy{}},
	}
}

// queue returns the state of a queue that has a record in a segment, creating the state if necessary. It returns nil if
// the queue was dropped. The caller holds mu.
func (x *index) queue(id uint64, segment uint32) *queueState {
	if t, gone := x.dropped[id]; gone {
		x.dropped[id] = t.including(segment)
		return nil
	}
	if x.lastQ != nil && x.last == id {
		return x.lastQ
	}
	q := x.queues[id]
	if q == nil {
		q = &queueState{first: segment}
		x.queues[id] = q
	}
	x.last, x.lastQ = id, q
	return q
}

// seal adds checksums to the records in spans and applies them. Only the committer and recovery may
// access those bytes until it returns.
func (x *index) seal(spans []span) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, s := range spans {
		p, off := s.bytes(), s.from
		if off == 0 {
			p, off = p[segmentHeaderSize:], segmentHeaderSize
		}
		for len(p) > 0 {
			size := recordHeaderSize + recordLength(p)
			sealRecord(p[:size], off)
			if k := kind(p[8] &^ groupBit); k != kindMessage {
				lsn := s.c.owner.base + LSN(off) + LSN(size)
				err := x.apply(record{off: off, kind: k, payload: p[recordHeaderSize:size]}, s.c.segment, lsn)
				if err != nil {
					panic(fmt.Sprintf("BUG: own %v record: %v", k, err))
				}
				if k == kindEnqueue {
					x.enqueued.add(s.c.segment, p[recordHeaderSize:size])
				}
			}
			p, off = p[size:], off+uint32(size)
		}
	}
	x.d, x.entries = varint.Reader{}, entryReader{} // they point into a chunk, which may be as large as a message
}

// appliers maps a record kind to its effect on the index. Messages and marks have none.
var appliers = [kindCount]func(x *index, d *varint.Reader, segment uint32) error{
	kindEnqueue:   (*index).applyEnqueue,
	kindSettle:    (*index).applySettle,
	kindDelivered: (*index).applyDelivered,
	kindDrop:      (*index).applyDrop,
}

// apply applies the record that ends at lsn to the index. The caller holds mu.
func (x *index) apply(r record, segment uint32, lsn LSN) error {
	switch {
	case appliers[r.kind] != nil:
		x.d = varint.NewReader(r.payload)
		return appliers[r.kind](x, &x.d, segment)
	case r.kind == kindDefinitions && x.definitions != nil:
		cs, err := parseDefinitions(r.payload)
		if err != nil {
			return err
		}
		x.definitions(lsn, cs)
	case r.kind == kindCarried && x.carried != nil:
		pos, _, err := parseCarried(r.payload)
		if err != nil {
			return err
		}
		x.carried(pos, makePos(segment, r.off))
	}
	return nil
}

// applyEnqueue advances the queue's next sequence number. Skipped numbers belong to non-durable
// entries and are treated as settled.
func (x *index) applyEnqueue(d *varint.Reader, segment uint32) error {
	id := d.Uvarint()
	q := x.queue(id, segment)
	if q == nil {
		return nil
	}
	x.entries = entryReader{left: d.Count(2)}
	x.entries.Reader = *d
	for x.entries.next() {
		switch seq := x.entries.last.Seq; {
		case seq == q.next:
			q.next++
		case seq > q.next && seq < seqMax:
			q.settled.add(q.next, seq-1)
			q.next = seq + 1
		case !x.replay:
			panic(fmt.Sprintf("BUG: queue %d enqueued %d when its next sequence number was %d", id, seq, q.next))
		}
	}
	if !x.replay {
		x.noteEnd(segment, id, q.next)
	}
	return payloadError(&x.entries.Reader)
}

// applySettle settles ranges. A range beyond the last enqueued entry uses up those sequence numbers.
func (x *index) applySettle(d *varint.Reader, segment uint32) error {
	id := d.Uvarint()
	q := x.queue(id, segment)
	if q == nil {
		return nil
	}
	bad := false
	err := eachSettled(d.Rest(), func(r Range) {
		if r.To >= seqMax {
			bad = true
			return
		}
		if r.To >= q.next {
			r.From = min(r.From, q.next)
			q.next = r.To + 1
		}
		q.settled.add(r.From, r.To)
	})
	if bad {
		return fmt.Errorf("queue %d: %w: sequence number too large", id, errPayload)
	}
	return err
}

func (x *index) applyDelivered(d *varint.Reader, segment uint32) error {
	id, upTo := d.Uvarint(), d.Uvarint()
	if err := payloadError(d); err != nil {
		return err
	}
	if q := x.queue(id, segment); q != nil {
		q.delivered = max(q.delivered, upTo)
	}
	return nil
}

// applyDrop replaces a queue's state with a tombstone.
func (x *index) applyDrop(d *varint.Reader, segment uint32) error {
	id := d.Uvarint()
	if err := payloadError(d); err != nil {
		return err
	}
	if q := x.queue(id, segment); q != nil {
		x.dropped[id] = tombstone{q.first, q.first}.including(segment)
	}
	delete(x.queues, id)
	x.lastQ = nil
	return nil
}

// progress returns a queue's next sequence number and the number below which its entries may have been
// delivered.
func (x *index) progress(queue uint64) (next, delivered uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if q := x.queues[queue]; q != nil {
		return q.next, q.delivered
	}
	return 0, 0
}

// liveFilter selects the live entries of one queue.
type liveFilter struct {
	q    *queueState // nil if nothing was settled
	gone bool
}

// filter returns the filter for a queue. The caller holds mu for as long as it uses the filter.
func (x *index) filter(queue uint64) liveFilter {
	if _, gone := x.dropped[queue]; gone {
		return liveFilter{gone: true}
	}
	return liveFilter{q: x.queues[queue]}
}

func (f liveFilter) live(seq uint64) bool {
	return !f.gone && (f.q == nil || !f.q.settled.has(seq))
}

// verify checks the invariants of every queue.
func (x *index) verify() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	for id, q := range x.queues {
		if !q.settled.verify() || q.settled.floor > q.next {
			return fmt.Errorf("queue %d: inconsistent settled set: next %d, floor %d", id, q.next, q.settled.floor)
		}
	}
	return nil
}
