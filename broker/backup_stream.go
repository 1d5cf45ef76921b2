package broker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/broker/internal/peer"
	"amqpd/broker/internal/streamread"
	"amqpd/internal/archive"
	"amqpd/message"
	"amqpd/stream"
)

const (
	// restoreCommitWait is how long Restore waits for a stream's replicas.
	restoreCommitWait = 30 * time.Second
	// maxRestoredOffset keeps offsets exact in JSON, with room for jumps.
	maxRestoredOffset = 1 << 52
)

// streamSnapshot is a stream up to the end that it had at one moment. It does not hold back retention,
// which a long backup would otherwise stop on a disk that may depend on it.
type streamSnapshot struct {
	q                  *localQueue
	first, end         uint64 // offsets
	sequences, offsets map[string]uint64
}

// streamSnapshot returns the snapshot of a stream. REQUIRES mu.
func (q *localQueue) streamSnapshot() snapshot {
	now := q.led.log.Stats()
	s := &streamSnapshot{q: q, first: now.FirstOffset, end: now.EndOffset}
	s.sequences, s.offsets = q.led.log.Tracked()
	return snapshot{backupPart: backupPart{ID: q.id, Messages: int64(now.Messages + now.Pending), Leads: true}, stream: s}
}

// awaitStreams waits until the streams' snapshots are committed. They include the messages that were
// not, because a dead letter may have left its queue for one of those.
func (s *backupServer) awaitStreams() error {
	ctx, cancel := context.WithTimeout(s.b.node.Context(), backupFailoverWait)
	defer cancel()
	for i := range s.snapshots {
		from := s.snapshots[i].stream
		if from == nil {
			continue
		}
		q := from.q
		committed := streamread.AwaitOffset(ctx, q.led.log, from.end)
		q.mu.Lock()
		deposed := q.gone
		q.mu.Unlock()
		if _, exists := s.b.state.View().QueueByID(q.id); exists && (deposed || !committed) {
			return fmt.Errorf("%s has a new leader, or too few replicas in sync", q.resource())
		}
	}
	return nil
}

// sendStream sends the snapshot r.Part, which is that of a stream.
func (s *backupServer) sendStream(r *backupReport) (err error) {
	from, left := s.snapshots[r.Part].stream, s.snapshots[r.Part].Messages
	s.snapshots[r.Part] = snapshot{}
	add := func(it archive.Item) {
		if err == nil && len(r.Block) > 0 && len(r.Block)+len(it.Data) > backupBlockBytes {
			err = s.report(r, backupSendTimeout)
			*r = backupReport{Part: r.Part, Block: r.Block[:0]}
		}
		r.Block = it.Append(r.Block)
	}
	l := from.q.led.log
	reader := l.Read(from.first)
	defer reader.Done()
	for next := from.first; next < from.end && err == nil; {
		chunk, failed := reader.Next()
		if _, exists := s.b.state.View().QueueByID(from.q.id); errors.Is(failed, stream.ErrDeleted) && !exists {
			break
		} else if failed != nil {
			return fmt.Errorf("%s cannot be read: %w", from.q.resource(), failed)
		}
		first := from.end
		if chunk != nil {
			first = min(chunk.First(), first)
		}
		damaged := int64(l.Between(next, first)) // skipped, although retention has left them
		r.Unreadable, left, next = r.Unreadable+damaged, left-damaged, first
		if first < from.end {
			next = chunk.Next()
			left -= int64(next - first)
			add(archive.Item{Kind: archive.Chunk, Value: next - first, Data: chunk})
		}
	}
	for i, values := range []map[string]uint64{from.sequences, from.offsets} {
		for _, name := range slices.Sorted(maps.Keys(values)) {
			add(archive.Item{Kind: []archive.ItemKind{archive.Sequence, archive.Offset}[i], Value: values[name], Data: []byte(name)})
		}
	}
	add(archive.Item{Kind: archive.End, Value: from.end})
	if r.Expired = left; err == nil {
		err = s.report(r, backupSendTimeout)
	}
	*r = backupReport{Block: r.Block[:0]}
	return err
}

// restoreStream is Restore for a block of a stream.
func (b *Broker) restoreStream(ctx context.Context, to RestoreTarget, block []byte) error {
	items, err := parseStreamBlock(block)
	if err != nil {
		return amqp.PreconditionFailed(0, "%v", err)
	}
	if err := b.awaitRoomToRestore(ctx); err != nil {
		return err
	}
	what := archive.Source{Vhost: to.Vhost, Name: to.Name, Stream: true}
	var r *queueRef
	if v := b.vhost(to.Vhost); v != nil {
		r = v.queue(to.Name)
	}
	if r == nil || r.stream == nil {
		return amqp.NotFound(0, "no %s", what)
	}
	q := r.here()
	if q == nil || r.minority() {
		return peer.Unavailable(what.String() + " has no leader here, or too few replicas in sync")
	}
	b.store.Throttle()
	ctx, cancel := context.WithTimeout(ctx, restoreCommitWait)
	defer cancel()
	continues := true
	if !q.commit(ctx, func(w *stream.Writer) {
		if !to.Append {
			items, continues = itemsAfter(items, q.led.log.Stats().EndOffset, to.Again)
		}
		for _, it := range items {
			restoreItem(w, it, !to.Append)
		}
	}) {
		return peer.Unavailable(what.String() + " did not confirm the messages")
	}
	if !continues {
		return amqp.PreconditionFailed(0, "%s has other messages at these offsets; stop its publishers", what)
	}
	return nil
}

// itemsAfter returns the items that a stream which ends at an offset still needs, and whether they
// continue it. Only an earlier attempt may have stored some.
func itemsAfter(items []archive.Item, end uint64, again bool) (rest []archive.Item, continues bool) {
	behind, boundary := false, false
	rest = slices.DeleteFunc(items, func(it archive.Item) bool {
		first, next := offsetsOf(it)
		if it.Kind == archive.Chunk || it.Kind == archive.End {
			behind, boundary = behind || first < end, boundary || next == end
		}
		return it.Kind == archive.Chunk && first < end
	})
	if behind && (!again || !boundary) {
		return nil, false
	}
	return rest, true
}

// offsetsOf returns the offsets before and after a Chunk or an End.
func offsetsOf(it archive.Item) (first, next uint64) {
	if it.Kind == archive.Chunk {
		return stream.Record(it.Data).First(), stream.Record(it.Data).Next()
	}
	return it.Value, it.Value
}

// restoreItem appends an item. Unless the stream keeps the original offsets, only messages make sense.
func restoreItem(w *stream.Writer, it archive.Item, original bool) {
	switch {
	case it.Kind == archive.Chunk:
		if original {
			w.SkipTo(stream.Record(it.Data).First())
		}
		w.AddChunk(it.Data, original)
	case !original:
	case it.Kind == archive.Sequence:
		w.SetSequence(string(it.Data), it.Value)
	case it.Kind == archive.Offset:
		w.StoreOffset(string(it.Data), it.Value)
	case it.Kind == archive.End:
		w.SkipTo(it.Value)
	}
}

// parseStreamBlock returns the items of a block, after checking them as far as readers rely on it.
func parseStreamBlock(block []byte) ([]archive.Item, error) {
	items, _, err := archive.ParseItems(block)
	next := uint64(0)
	for i := 0; err == nil && i < len(items); i++ {
		first, end := next, next
		switch it := items[i]; {
		case it.Kind == archive.End:
			first, end = offsetsOf(it)
		case it.Kind == archive.Chunk:
			if err = checkChunk(it.Data); err == nil {
				first, end = offsetsOf(it)
			}
		case len(it.Data) == 0 || len(it.Data) > streamread.MaxName:
			err = fmt.Errorf("a name must have 1 to %d bytes", streamread.MaxName)
		}
		if first < next || end > maxRestoredOffset {
			err = errors.New("its offset is out of order or too high")
		}
		if next = end; err != nil {
			return nil, fmt.Errorf("item %d: %w", i+1, err)
		}
	}
	return items, err
}

func checkChunk(data []byte) error {
	chunk, err := stream.ParseRecord(data)
	if err != nil {
		return err
	}
	if !chunk.IsChunk() {
		return errors.New("it has no messages")
	}
	var envelope, header []byte // the last ones that were checked
	for e := range chunk.Entries() {
		if e.Header == nil {
			continue
		}
		if !slices.Equal(e.Header, header) || !slices.Equal(e.Envelope, envelope) || header == nil {
			if envelope, header = e.Envelope, e.Header; !validEnvelope(envelope) {
				return errors.New("a message has a malformed exchange or routing key")
			}
			if err := checkHeader(header); err != nil {
				return err
			}
		}
		if size := message.BodySize(header); e.Messages != 1 || size < 0 || size > len(e.Data) {
			return errors.New("a message is smaller than its header says")
		}
	}
	return nil
}

// validEnvelope reports whether b is two short strings.
func validEnvelope(b []byte) bool {
	return len(b) > 0 && len(b) > 1+int(b[0]) && len(b) == 2+int(b[0])+int(b[1+int(b[0])])
}
