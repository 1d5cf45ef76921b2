package broker

import (
	"log/slog"

	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/stream"
)

// streamHost implements streamread.Host.
type streamHost struct{ b *Broker }

func (h streamHost) Appended() uint64        { return h.b.streams.set.Load().Appended() }
func (h streamHost) Batch() streamread.Batch { return streamBatch{h.b.acquire()} }

func (h streamHost) Find(id uint64) *streamread.Stream {
	if r := h.b.queueByID(id); r != nil && r.stream != nil {
		return r.stream.reading
	}
	return nil
}

// streamBatch implements streamread.Batch.
type streamBatch struct{ t *batch }

func (s streamBatch) End() { s.t.b.release(s.t) }

func (s streamBatch) StoreOffset(id uint64, name string, offset uint64, valid func() bool) (led bool) {
	q := s.t.b.ledQueue(id)
	if q == nil {
		return false
	}
	q.lockFor(toPublish)
	defer q.mu.Unlock()
	if q.gone {
		return false
	}
	if _, known := q.led.log.Offset(name); valid() && (known || (q.hasRoomForOffset(name) && q.admitName(name))) {
		q.write(s.t, func(w *stream.Writer) { w.StoreOffset(name, offset) })
		s.t.perform(q)
	}
	return true
}

func (s streamBatch) AddUsage(id uint64, node string, u *streamread.Usage) {
	if q := s.t.b.ledQueue(id); q != nil {
		q.noteUsage(s.t, node, u)
	}
}

// noteUsage adds a node's report to the stream's counts.
func (q *localQueue) noteUsage(t *batch, node string, u *streamread.Usage) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return
	}
	s := q.led
	s.stats[Deliver] += u.Delivered
	s.stats[Ack] += u.Acked
	s.stats[Redeliver] += u.Redelivered
	if delete(s.readers, node); u.Readers > 0 {
		s.readers[node] = u.Readers
	}
	q.usage.Note(t.now, false)
	q.touchLocked()
}

// Readable implements streamread.Replica, like the methods that follow.
func (r *streamRef) Readable() *stream.Log {
	if r.b.servesStream(r.queueRef) {
		return r.log.Load()
	}
	return nil
}

func (r *streamRef) Led() *stream.Log {
	if q := r.here(); q != nil {
		return q.led.log
	}
	return nil
}

func (r *streamRef) Forget(node string) {
	if q := r.here(); q != nil {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.led.readers, node)
		if !q.gone {
			q.touchLocked()
		}
	}
}

func (r *streamRef) LogAttrs(more ...any) []any {
	return append([]any{slog.String("vhost", r.vhost.name), slog.String("queue", r.name)}, more...)
}
