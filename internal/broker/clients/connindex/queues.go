package connindex

import (
	"slices"
	"sync"

	"amqpd/internal/broker/stats/clientrate"
	"amqpd/internal/plumbing/linkedlist"
)

// Queues lists, for each queue, the connections that have it among their Targets. The zero value is ready, and it is
// safe for concurrent use.
type Queues[C any] struct {
	mu   sync.Mutex
	byID map[uint64]linkedlist.List[C]
}

// Of returns the connections that use a queue.
func (q *Queues[C]) Of(queue uint64) []C {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := q.byID[queue]
	return slices.Collect(list.All)
}

func (q *Queues[C]) add(queue uint64, link *linkedlist.Link[C], conn C) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byID == nil {
		q.byID = map[uint64]linkedlist.List[C]{}
	}
	list := q.byID[queue]
	list.Append(link, conn)
	q.byID[queue] = list
}

func (q *Queues[C]) remove(queue uint64, link *linkedlist.Link[C]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := q.byID[queue]
	list.Remove(link)
	if list.Len() == 0 {
		delete(q.byID, queue)
	} else {
		q.byID[queue] = list
	}
}

// Targets records the queues that one connection has published to or fetched from, and how fast it publishes. Any
// goroutine may call Rate and Rates, and only the connection's reader the other methods. The zero value is ready.
type Targets[C any] struct {
	index   *Queues[C] // nil if the connection is in no view
	conn    C
	counted []*Target[C] // those with pending messages
	pruneAt int          // the size at which deleted queues are next removed

	mu    sync.Mutex
	known map[uint64]*Target[C] // by queue ID; written under mu
}

// Target is a connection's use of one queue. A cached route has its targets, so a publish pays one addition for each.
type Target[C any] struct {
	link      linkedlist.Link[C]
	pending   uint32           // messages since the last Update
	publishes bool             // written under Targets.mu
	rate      clientrate.Meter // likewise
}

// MinPruneAt is the number of targets up to which a connection keeps those of deleted queues.
const MinPruneAt = 64

// ListIn makes index list conn for each of its targets until Close. It must precede Use.
func (t *Targets[C]) ListIn(index *Queues[C], conn C) { t.index, t.conn = index, conn }

// Use returns the record for a queue. exists reports whether a queue with some ID still exists.
func (t *Targets[C]) Use(queue uint64, publishes bool, exists func(queue uint64) bool) *Target[C] {
	to := t.known[queue]
	if to != nil && (to.publishes || !publishes) {
		return to
	}
	if to == nil {
		t.prune(exists)
		to = new(Target[C])
	}
	if t.index != nil {
		t.index.add(queue, &to.link, t.conn)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.known == nil {
		t.known = map[uint64]*Target[C]{}
	}
	t.known[queue], to.publishes = to, publishes
	return to
}

// prune forgets deleted queues whenever the targets have doubled, because a server may reply to a new queue for each request.
func (t *Targets[C]) prune(exists func(queue uint64) bool) {
	if len(t.known) < t.pruneAt {
		return
	}
	for queue := range t.known {
		if !exists(queue) {
			t.forget(queue)
		}
	}
	t.pruneAt = max(2*len(t.known), MinPruneAt)
}

func (t *Targets[C]) forget(queue uint64) {
	if t.index != nil {
		t.index.remove(queue, &t.known[queue].link)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.known, queue)
}

// Count counts published messages for the next Update.
func (t *Targets[C]) Count(to *Target[C], messages uint32) {
	if to.pending == 0 {
		t.counted = append(t.counted, to)
	}
	to.pending += messages
}

// Update adds the counted messages to the rates.
func (t *Targets[C]) Update(now int64) {
	if len(t.counted) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, to := range t.counted {
		to.rate.Add(now, to.pending)
		to.pending = 0
	}
	t.counted = t.counted[:0]
}

// Rate returns the messages per second to a queue, and whether the connection has published to it.
func (t *Targets[C]) Rate(now int64, queue uint64) (rate float64, publishes bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if to := t.known[queue]; to != nil {
		return to.rate.Rate(now), to.publishes
	}
	return 0, false
}

// Rates returns the queues that the connection has published to, in ascending order, and the Rate of each.
func (t *Targets[C]) Rates(now int64) (queues []uint64, rates []float64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for queue, to := range t.known {
		if to.publishes {
			queues = append(queues, queue)
		}
	}
	slices.Sort(queues)
	for _, queue := range queues {
		rates = append(rates, t.known[queue].rate.Rate(now))
	}
	return queues, rates
}

// Close forgets all targets of a connection that has ended, and leaves their rates with departed.
func (t *Targets[C]) Close(now int64, departed *clientrate.Departed, who clientrate.Group) {
	t.Update(now)
	for queue, to := range t.known {
		departed.Note(now, queue, who, to.rate)
		t.forget(queue)
	}
	t.index = nil
}
