package broker

import (
	"cmp"
	"maps"
	"slices"

	"amqpd/internal/broker/backup"
	"amqpd/internal/broker/queues/handling"
	"amqpd/internal/message"
	"amqpd/internal/plumbing/seqset"
	"amqpd/internal/stream"
	"amqpd/queue"
	"amqpd/store"
)

// savedQueues returns the queues, streams and delay queues of this node that a backup includes.
func (b *Broker) savedQueues() (list []backup.Queue) {
	for _, v := range b.allVhosts() {
		v.mu.RLock()
		queues, delayed := slices.Collect(maps.Values(v.queues)), slices.Collect(maps.Values(v.delayed))
		v.mu.RUnlock()
		slices.SortFunc(queues, func(a, b *queueRef) int { return cmp.Compare(a.id, b.id) })
		for _, r := range queues {
			if q := r.here(); q != nil && backup.Includes(r.def.Load()) {
				list = append(list, savedQueue{q})
			}
		}
		for _, d := range delayed {
			for _, q := range d.local() {
				list = append(list, savedQueue{q})
			}
		}
	}
	return list
}

// savedQueue implements backup.Queue.
type savedQueue struct{ *localQueue }

func (q savedQueue) Identity() backup.Identity {
	def := q.def.Load()
	if q.delays != nil {
		return backup.Identity{ID: q.id, Vhost: def.Vhost, Leads: q.localQueue != q.delays.own}
	}
	return backup.Identity{ID: q.id, Vhost: def.Vhost, Name: def.Name, Leads: true}
}

func (q savedQueue) WithCore(f func(core *queue.Queue)) { q.readCore(f) }

// readCore calls f under the queue's lock, unless the queue is a stream or is gone. f must not change the queue.
func (q *localQueue) readCore(f func(core *queue.Queue)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.gone && q.led == nil {
		f(q.core)
	}
}

func (q savedQueue) StreamLog() *stream.Log {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone || q.led == nil {
		return nil
	}
	return q.led.log
}

func (q savedQueue) EndSnapshot(s *queue.Snapshot) []backup.Snapshot {
	return q.endSnapshot(s, q.Identity().Leads)
}

// endSnapshot takes the last step of a snapshot. Dead letters count as messages of the queue.
func (q *localQueue) endSnapshot(s *queue.Snapshot, leads bool) (parts []backup.Snapshot) {
	q.mu.Lock()
	defer q.mu.Unlock()
	own := backup.Snapshot{Queued: s, Read: func(r *store.Reader, e *store.Entry) ([]byte, error) { return q.read(r, e.Seq, e.Pos) }}
	var routed seqset.Set
	switch {
	case q.gone:
		return nil
	case q.led != nil:
		return []backup.Snapshot{q.streamSnapshot()}
	case q.delays != nil:
		parts, routed = q.routedSnapshots()
	case q.hasLetters():
		parts = append(parts, backup.Snapshot{Part: backup.Part{ID: q.id, Departing: true}})
	}
	q.b.store.RetainAll(q.core.EndSnapshot(s, routed))
	own.Part = backup.Part{ID: q.id, Messages: s.Messages, Leads: leads}
	own.Archived = handling.Archiver{}.Archived
	if q.delays == nil {
		mayWait := q.headers != nil || q.core.Waiting() > 0
		own.Details = (mayWait && s.Messages > 0) || q.core.Stats().Keys > 0
		own.Archived = handling.Archiver{Taken: q.b.clock()}.Archived
	}
	return append(parts, own)
}

// routedSnapshots returns the messages of a delay queue that are already routed, and wait for some of their queues. Each
// counts as a message of each of those queues, and not as one of the delay queue. REQUIRES mu.
func (q *localQueue) routedSnapshots() (parts []backup.Snapshot, routed seqset.Set) {
	for to, x := range q.letters.retries {
		if to == 0 || to == q.delays.queue().id {
			continue
		}
		entries := make([]store.Entry, len(x.list))
		for i := range x.list {
			l := &x.list[i]
			q.b.store.Retain(l.Pos, 1)
			routed.Add(l.Seq)
			entries[i] = store.Entry{Seq: uint64(i) + 1, Pos: l.Pos, Flags: store.FlagRedelivered}
		}
		parts = append(parts, backup.Snapshot{
			Part: backup.Part{ID: to, Messages: int64(len(entries))}, Routed: entries,
			Read: readReleased, Archived: handling.Archiver{}.Archived,
		})
	}
	return parts, routed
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
