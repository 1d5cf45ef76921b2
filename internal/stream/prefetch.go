package stream

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"amqpd/internal/plumbing/budget"
	"amqpd/store"
)

// The tails of slow streams are interleaved in the store's log, so moving them one by one would read the same blocks
// for each. When a tail needs the disk, the mover therefore also reads those that are due next, in the log's order, and
// keeps their records until their turn.

const (
	// Prefetched records take at most prefetchMemory bytes, or 1/prefetchShare of the memory limit.
	prefetchMemory = 64 << 20
	prefetchShare  = 16
	// A pass ends after prefetchTime, because busy streams wait for it. The next follows after prefetchPause at the earliest.
	prefetchTime  = time.Second
	prefetchPause = 4 * time.Second
)

// prefetcher is the mover's cache of records from the store.
type prefetcher struct {
	records map[store.Pos][]byte
	weight  int64 // of records
	next    time.Time
}

// message is item.message for the records that the cache lacks.
func (p *prefetcher) message(it *item) (store.Pos, uint32) {
	if p.records[it.pos] != nil {
		return 0, 0
	}
	return it.message()
}

// forget drops the records of items that leave their tail.
func (p *prefetcher) forget(items []item) {
	for i := 0; i < len(items) && len(p.records) > 0; i++ {
		if b := p.records[items[i].pos]; b != nil {
			p.weight -= int64(len(b)) + recordWeight
			delete(p.records, items[i].pos)
		}
	}
	if len(p.records) == 0 {
		p.records = nil
	}
}

// isScattered reports whether a record needs the disk, and is too small to be worth a read of its own.
func (m *mover) isScattered(it item) bool {
	pos, size := m.ahead.message(&it)
	return pos != 0 && size < extentMin && !m.s.store.Resident(pos)
}

// prefetch fills the cache if some of the taken items are scattered.
func (m *mover) prefetch() {
	p, began := &m.ahead, time.Now()
	if len(m.active) < 2 || began.Before(p.next) || !slices.ContainsFunc(m.items, m.isScattered) {
		return
	}
	p.next = began.Add(prefetchPause)
	items := m.dueNext(int64(budget.Fit(prefetchMemory, prefetchShare)) - p.weight)
	slices.SortFunc(items, func(a, b item) int { return cmp.Compare(a.pos, b.pos) })
	if p.records == nil {
		p.records = map[store.Pos][]byte{}
	}
	m.reader.Expect(store.Messages(items, (*item).message))
	for i := 0; i < len(items) && time.Since(began) < prefetchTime; i++ {
		if b, err := m.reader.Read(items[i].pos); err == nil { // the stream's own turn deals with an error
			p.records[items[i].pos] = slices.Clone(b)
			p.weight += int64(len(b)) + recordWeight
		}
	}
}

// dueNext returns the scattered records of the tails that are synced next, up to a weight. They are committed, so only
// the mover releases them.
func (m *mover) dueNext(weight int64) (items []item) {
	byTurn := func(a, b *Log) int { return a.moving.syncBy.Compare(b.moving.syncBy) }
	for _, l := range slices.SortedFunc(maps.Keys(m.active), byTurn) {
		l.mu.Lock()
		for p := max(l.synced.position, l.moving.end.position); p < l.commit.position && weight > 0; p++ {
			if it := *l.item(p); m.isScattered(it) {
				items, weight = append(items, it), weight-int64(it.size)-recordWeight
			}
		}
		l.mu.Unlock()
	}
	return items
}
