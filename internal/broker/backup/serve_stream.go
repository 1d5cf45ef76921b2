package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/stream"
)

// commitWait is how long the snapshots of streams wait for the commit of their last messages.
const commitWait = 2 * time.Second

// streamSnapshot is a stream up to the end that it had at one moment. It does not hold back retention,
// which a long backup would otherwise stop on a disk that may depend on it.
type streamSnapshot struct {
	id                 uint64
	name               string
	log                *stream.Log
	deposed            func() bool
	first, end         uint64 // offsets
	sequences, offsets map[string]uint64
	commit             uint64 // the position up to which the records were committed at that moment
	isWaiting          bool   // the later records were still not committed after commitWait

	// Only for an increment.
	held   *archive.StreamMark // nil if the standby has no chunk
	budget int64               // in bytes
}

// OfStream takes the snapshot of a stream that this node leads, while nothing is appended to it. name is for
// errors, and deposed reports whether the node has stopped leading it since.
func OfStream(id uint64, name string, l *stream.Log, deposed func() bool) Snapshot {
	now := l.Stats()
	s := &streamSnapshot{id: id, name: name, log: l, deposed: deposed, commit: l.Commit(), first: now.FirstOffset, end: now.EndOffset}
	s.sequences, s.offsets = l.Tracked()
	return Snapshot{Part: Part{ID: id, Messages: int64(now.Messages + now.Pending), Leads: true}, stream: s}
}

// awaitStreams gives the streams a moment to commit their snapshots, because a failover may remove uncommitted messages, and
// a standby that has such a message must copy the whole stream again.
//
// A stream with too few replicas commits nothing for as long as a node is down. It must not hold up the other queues, so its
// snapshot is sent as it is, like that of a queue with unconfirmed messages. The uncommitted messages cannot be left out: the
// previous leader may have confirmed them, and a dead letter may have left its queue for one of them.
func (s *server) awaitStreams() error {
	ctx, cancel := context.WithTimeout(s.node.Context(), commitWait)
	defer cancel()
	for i := range s.snapshots {
		from := s.snapshots[i].stream
		if from == nil {
			continue
		}
		from.isWaiting = !streamread.AwaitOffset(ctx, from.log, from.end)
		if err := s.checkLeads(from); err != nil {
			return err
		}
	}
	return nil
}

// checkLeads fails if another node leads a stream by now. That node may have replaced the snapshot's uncommitted messages.
func (s *server) checkLeads(from *streamSnapshot) error {
	deposed := from.deposed()
	if _, exists := s.node.View().QueueByID(from.id); exists && deposed {
		return fmt.Errorf("%s has a new leader", from.name)
	}
	return nil
}

// sendStream sends the snapshot r.Part, which is that of a stream.
func (s *server) sendStream(r *stepReport) (err error) {
	from, left := s.snapshots[r.Part].stream, s.snapshots[r.Part].Messages
	s.snapshots[r.Part] = Snapshot{}
	add := func(it archive.Item) {
		if err == nil && len(r.Block) > 0 && len(r.Block)+len(it.Data) > archive.FullBlock {
			err = s.report(r, sendTimeout)
			*r = stepReport{Part: r.Part, Block: r.Block[:0]}
		}
		r.Block = it.Append(r.Block)
	}
	l, next := from.log, from.first
	if s.Increment != nil {
		continues, failed := from.continuesHeld()
		switch {
		case failed != nil:
			return failed
		case continues:
			next = from.held.Next
		default:
			add(archive.Item{Kind: archive.Restart})
		}
	}
	reader := from.read(next)
	defer reader.done()
	var last *archive.StreamMark
	lacking := false
	for next < from.end && err == nil {
		lacking = s.Increment != nil && (from.budget <= 0 || s.isLate())
		if lacking {
			break
		}
		chunk, failed := reader.next()
		if _, exists := s.node.View().QueueByID(from.id); errors.Is(failed, stream.ErrDeleted) && !exists {
			break
		} else if failed != nil {
			return fmt.Errorf("%s cannot be read: %w", from.name, failed)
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
			from.budget -= int64(len(chunk))
			last = &archive.StreamMark{First: first, Next: next, Time: chunk.Time()}
			chunk = chunk.WithoutForgotten(from.sequences, from.offsets)
			add(archive.Item{Kind: archive.Chunk, Value: next - first, Data: chunk.Postponed(steady.StampLag(chunk.Time()))})
		}
	}
	if s.Increment == nil {
		r.Expired = left
	} else if last != nil {
		add(last.Item())
	}
	if !lacking { // a stored offset must not point beyond the messages that have arrived
		from.addTail(add)
	}
	if err == nil && from.isWaiting {
		err = s.checkLeads(from)
	}
	if err == nil {
		err = s.report(r, sendTimeout)
	}
	*r = stepReport{Block: r.Block[:0]}
	return err
}

// addTail adds the items that follow a stream's chunks.
func (s *streamSnapshot) addTail(add func(archive.Item)) {
	for i, values := range []map[string]uint64{s.sequences, s.offsets} {
		for _, name := range slices.Sorted(maps.Keys(values)) {
			add(archive.Item{Kind: []archive.ItemKind{archive.Sequence, archive.Offset}[i], Value: values[name], Data: []byte(name)})
		}
	}
	add(archive.Item{Kind: archive.End, Value: s.end})
}

// continuesHeld reports whether the stream still has the last chunk that the standby holds. Otherwise retention has removed all
// that the standby holds, or the stream has lost its end and may have other messages at those offsets.
func (s *streamSnapshot) continuesHeld() (bool, error) {
	if s.held == nil || s.held.First < s.first || s.held.Next > s.end {
		return false, nil
	}
	now := s.log.Stats()
	if *s.held == (archive.StreamMark{First: now.LastChunk, Next: now.NextOffset, Time: now.LastTime}) { // an idle stream needs no read
		return true, nil
	}
	reader := s.read(s.held.First)
	defer reader.done()
	chunk, err := reader.next()
	if err != nil && !errors.Is(err, stream.ErrDeleted) {
		return false, fmt.Errorf("%s cannot be read: %w", s.name, err)
	}
	return chunk != nil && *s.held == archive.StreamMark{First: chunk.First(), Next: chunk.Next(), Time: chunk.Time()}, nil
}

// streamNeed estimates the bytes of a stream that follow a mark, which may be nil.
func streamNeed(l *stream.Log, held *archive.StreamMark) int64 {
	now := l.Stats()
	if held == nil {
		return now.Bytes
	}
	return int64(l.Between(min(held.Next, now.NextOffset), now.NextOffset)) * (now.Bytes / int64(max(now.Messages, 1)))
}

// ErrNoBoundary means that an offset at which a copy ends is not between two chunks of the original.
var ErrNoBoundary = errors.New("the copy does not end where a chunk of the original ends")

// StreamBlock is the next piece of a stream for its copy, in the form that a restore takes.
type StreamBlock struct {
	Data              []byte
	Messages, Damaged int64
	IsLast            bool // it has the sequences, the stored offsets and the end
}

// BlockAfter returns the block that continues a copy which ends at an offset. Nothing may be appended to l any more. The block
// also has the records that l has not committed.
func BlockAfter(l *stream.Log, end uint64) (block StreamBlock, err error) {
	from := OfStream(0, "", l, nil).stream
	from.isWaiting = true
	reader := from.read(max(end, 1) - 1)
	defer reader.done()
	add := func(it archive.Item) { block.Data = it.Append(block.Data) }
	continues := end == 0 || end == from.end
	for next := end; len(block.Data) < archive.FullBlock && !block.IsLast; {
		chunk, err := reader.next()
		if err != nil {
			return block, err
		}
		continues = continues || (chunk != nil && (chunk.First() == end || chunk.Next() == end))
		switch {
		case !continues:
			return block, ErrNoBoundary
		case chunk == nil:
			block.Damaged += int64(l.Between(next, from.end))
			block.IsLast = true
			from.addTail(add)
		case chunk.First() >= end:
			messages := chunk.Next() - chunk.First()
			block.Damaged += int64(l.Between(next, chunk.First()))
			block.Messages += int64(messages)
			next, chunk = chunk.Next(), chunk.WithoutForgotten(from.sequences, from.offsets)
			add(archive.Item{Kind: archive.Chunk, Value: messages, Data: chunk.Postponed(steady.StampLag(chunk.Time()))})
		}
	}
	return block, nil
}
