package store

import "slices"

// Indexing a segment means decoding its entries again to find the live ones. While consumers keep up there are none, so
// the index notes where each queue's entries end in a segment, and the compactor skips one that is drained.

// segmentEnds lists the queues that have entries in one segment.
type segmentEnds struct {
	queues []queueEnd
	many   bool // there are more than maxSegmentQueues, so the list is incomplete
}

// queueEnd says that a queue's entries in a segment have sequence numbers below next.
type queueEnd struct{ queue, next uint64 }

// maxSegmentQueues limits a segmentEnds, which is searched for each enqueue record.
const maxSegmentQueues = 32

// noteEnd records an enqueue record that this process has written. The caller holds mu.
func (x *index) noteEnd(segment uint32, queue, next uint64) {
	e := x.ends[segment]
	if e == nil {
		e = new(segmentEnds)
		x.ends[segment] = e
	}
	if e.many {
		return
	}
	if i := slices.IndexFunc(e.queues, func(q queueEnd) bool { return q.queue == queue }); i >= 0 {
		e.queues[i].next = next
		return
	}
	e.queues, e.many = append(e.queues, queueEnd{queue, next}), len(e.queues) == maxSegmentQueues
}

// drained reports whether a sealed segment is known to have no live entry. It forgets the segment, so a second
// call returns false.
func (x *index) drained(segment uint32) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	e := x.ends[segment]
	delete(x.ends, segment)
	return e != nil && !e.many && !slices.ContainsFunc(e.queues, func(q queueEnd) bool {
		f := x.filter(q.queue)
		return !f.gone && (f.q == nil || f.q.settled.floor < q.next)
	})
}
