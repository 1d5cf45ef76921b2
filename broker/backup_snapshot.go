package broker

import (
	"cmp"
	"maps"
	"slices"

	"amqpd/broker/internal/backup"
	"amqpd/broker/internal/handling"
	"amqpd/message"
	"amqpd/store"
)

// snapshots returns all messages of the node. The caller has closed the gate for moves.
func (b *Broker) snapshots() (list []backup.Snapshot) {
	for _, v := range b.allVhosts() {
		v.mu.RLock()
		queues, delayed := slices.Collect(maps.Values(v.queues)), slices.Collect(maps.Values(v.delayed))
		v.mu.RUnlock()
		slices.SortFunc(queues, func(a, b *queueRef) int { return cmp.Compare(a.id, b.id) })
		for _, r := range queues {
			if q := r.here(); q != nil && backup.Includes(r.def.Load()) {
				list = q.appendSnapshot(list)
			}
		}
		for _, d := range delayed {
			for _, q := range d.local() {
				list = q.appendDelayed(list)
			}
		}
	}
	return list
}

// appendSnapshot adds the queue's messages to list, unless it is gone. Dead letters count as messages of the queue.
func (q *localQueue) appendSnapshot(list []backup.Snapshot) []backup.Snapshot {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return list
	}
	if q.led != nil {
		return append(list, q.streamSnapshot())
	}
	if q.hasLetters() {
		list = append(list, backup.Snapshot{Part: backup.Part{ID: q.id, Departing: true}, Entries: slices.Values([]store.Entry{})})
	}
	queued, details := q.core.Snapshot(), q.headers != nil || q.core.Waiting() > 0
	n := 0
	for positions := range queued.Positions() {
		q.b.store.RetainAll(positions)
		n += len(positions)
	}
	return append(list, backup.Snapshot{
		Part:     backup.Part{ID: q.id, Messages: int64(n), Leads: true, Details: details && n > 0 || q.core.Stats().Keys > 0},
		Archived: handling.Archiver{Taken: q.b.clock()}.Archived, Keys: queued.Remembered(),
		Entries: queued.All(),
		Read:    func(r *store.Reader, e *store.Entry) ([]byte, error) { return q.read(r, e.Seq, e.Pos) },
	})
}

// appendDelayed is appendSnapshot for a delay queue. A message that is already routed and waits for some of its
// queues counts as a message of each of those.
func (q *localQueue) appendDelayed(list []backup.Snapshot) []backup.Snapshot {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return list
	}
	routed := map[uint64]bool{} // by sequence number
	for to, x := range q.letters.retries {
		if to == 0 || to == q.delays.queue().id {
			continue
		}
		entries := make([]store.Entry, len(x.list))
		for i := range x.list {
			l := &x.list[i]
			q.b.store.Retain(l.Pos, 1)
			entries[i], routed[l.Seq] = store.Entry{Pos: l.Pos, Flags: store.FlagRedelivered}, true
		}
		list = append(list, backup.Snapshot{
			Part: backup.Part{ID: to, Messages: int64(len(entries))}, Entries: slices.Values(entries),
			Read: readReleased, Archived: handling.Archiver{}.Archived,
		})
	}
	queued := q.core.Snapshot()
	s := backup.Snapshot{
		Part: backup.Part{ID: q.id, Leads: q != q.delays.own}, Archived: handling.Archiver{}.Archived,
		Entries: func(yield func(store.Entry) bool) {
			for e := range queued.All() {
				if !routed[e.Seq] && !yield(e) {
					return
				}
			}
		},
		Read: func(r *store.Reader, e *store.Entry) ([]byte, error) { return q.read(r, e.Seq, e.Pos) },
	}
	for e := range s.Entries {
		q.b.store.Retain(e.Pos, 1)
		s.Messages++
	}
	return append(list, s)
}

// readReleased returns a delayed message as its queue would store it.
func readReleased(r *store.Reader, e *store.Entry) ([]byte, error) {
	payload, err := r.Read(e.Pos)
	if err != nil {
		return nil, err
	}
	var m batchMessage
	m.env, m.header, m.body, _ = message.SplitWithBCC(payload)
	m.header = handling.NegateDelay(m.header)
	m.prepareInternal()
	return slices.Concat(m.env, m.forQueue(), m.body), nil
}
