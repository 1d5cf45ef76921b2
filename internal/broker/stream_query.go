package broker

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/cluster"
	"amqpd/internal/protocol"
	"amqpd/internal/stream"
)

// A stream's leader answers a query from the end of its log, and only after that is committed. With replicas
// it first appends an empty record, which commits only if it is still the leader. A deposed leader could
// otherwise report a producer's sequence too low, and that producer's new messages would count as repeats.

// serviceQuery answers queries about the streams that a node leads.
const serviceQuery = "stream-query"

const (
	// queryTimeout limits the wait for a leader that can answer, and queryAttempt one request to it.
	queryTimeout = 8 * time.Second
	queryAttempt = 4 * time.Second
	queryPause   = 50 * time.Millisecond
)

// beforeFirst is the stored offset of a group that starts at offset 0 and has processed nothing yet.
const beforeFirst = math.MaxUint64

// queryKind says what a streamQuery asks for.
type queryKind uint8

const (
	querySequence      queryKind = iota // the sequence of the producer Name
	queryOffset                         // the offset stored under Name
	queryStart                          // the offset that Start stands for
	queryJoin                           // likewise, for a member of the group Name, if Partition suits that group
	queryNewGroup                       // likewise, and the group's offset is stored unless it has one
	queryReset                          // likewise, and it becomes the offset of the group Name, unless that has members
	queryForget                         // removes Names
	queryForgetExpired                  // removes some expired names
)

// streamQuery is a request to serviceQuery.
type streamQuery struct {
	Kind      queryKind
	Queue     uint64
	Name      string
	Start     protocol.Start
	Partition int
	Names     stream.Selection

	// The query waits for the message that From forwarded with the number After.
	From  peer.Process
	After uint64
}

// streamAnswer is the answer to a streamQuery.
type streamAnswer struct {
	Answered bool // false if the node does not lead the stream, or cannot commit
	Conflict bool // the group's members do not allow the request
	Full     bool // the leader has no room for the name of a new group
	AtMax    bool // with Full: because the stream has stream.MaxNames
	Value    uint64
	Known    bool // there is such a sequence or offset

	FirstChunk, LastChunk, End uint64 // offsets; the stream is empty if FirstChunk is End

	Forgotten, InUse int // of the names that queryForget has selected
}

// errGroupConflict is streamAnswer.Conflict as an error.
var errGroupConflict = errors.New("the group's members do not allow this")

// query asks the stream's leader, after the connection's earlier publishes and stored offsets have reached
// it. The error is errQueueGone, errGroupConflict, the refusal of a quota or protocol.ErrUnavailable.
func (c *conn) query(r *streamRef, q streamQuery) (a streamAnswer, err error) {
	b := c.b
	c.batch.flush()
	ctx, cancel := context.WithTimeout(b.node.Context(), queryTimeout)
	defer cancel()
	for ; ctx.Err() == nil && !c.life.ending.Load(); b.node.Sleep(queryPause) {
		if q.Kind == queryReset || q.Kind == queryForget {
			if err := c.who.caller.check(); err != nil {
				return a, err
			}
		}
		leader, deleted := r.reading.FlushOffsets()
		q.Queue, q.From, q.After = r.id, b.node.Self(), c.remote.lastForwarded[leader]
		switch {
		case deleted:
			return a, errQueueGone
		case leader == "" || b.streams.reading.AwaitNotes(ctx, leader) != nil:
		case leader == b.node.ID():
			q.After = 0
			a = b.answerQuery(q)
		default:
			a, _ = peer.Ask[streamAnswer](b.node, leader, serviceQuery, queryAttempt, q)
		}
		switch {
		case a.Conflict:
			return a, errGroupConflict
		case a.AtMax:
			return a, amqp.PreconditionFailed(amqp.MethodBasicConsume, "%s has the maximum of %d stored offsets",
				r.resource(), stream.MaxNames).Because(amqp.CauseLimit)
		case a.Full:
			return a, quotaStreamNames.refusal(amqp.MethodBasicConsume)
		case a.Answered:
			return a, nil
		}
	}
	return a, protocol.ErrUnavailable
}

// answerQuery is the leader's side of query.
func (b *Broker) answerQuery(request streamQuery) (a streamAnswer) {
	ctx, cancel := context.WithTimeout(b.node.Context(), queryAttempt)
	defer cancel()
	if request.After != 0 {
		b.peers.arrivals.Await(cluster.Peer{ID: request.From.Node, Process: request.From.Process}, request.After, ctx.Done())
	}
	r, _ := b.awaitQueue(request.Queue)
	if r == nil || r.here() == nil {
		return a
	}
	q := r.here()
	if request.Kind >= queryForget {
		return q.answerForget(ctx, &request)
	}
	if request.Kind == querySequence {
		b.awaitPredecessors(ctx, request.Queue, request.Name)
	}
	var end uint64
	if !q.commit(ctx, func(*stream.Writer) {
		if end = q.led.log.Stats().EndOffset; request.Kind == querySequence {
			a.Value, a.Known = q.led.log.Sequence(request.Name)
		} else {
			a.Value, a.Known = q.led.log.Offset(request.Name)
		}
	}) || !streamread.AwaitOffset(ctx, q.led.log, end) {
		return streamAnswer{}
	}
	s := q.led.log.Stats()
	a.Answered, a.FirstChunk, a.LastChunk, a.End = true, s.FirstOffset, s.LastChunk, s.NextOffset
	if request.Kind < queryStart {
		return a
	}
	var err error
	if a.Value, err = streamread.Resolve(q.led.log, request.Start, end); err != nil {
		b.log.Warn("searching a stream by time failed", r.stream.LogAttrs(slog.Any("error", err))...)
		return streamAnswer{}
	}
	if request.Kind == queryStart {
		return a
	}
	if a.Conflict = r.stream.conflicts(&request); !a.Conflict && (request.Kind == queryReset || request.Kind == queryNewGroup && !a.Known) {
		a.Answered = q.commit(ctx, func(w *stream.Writer) {
			_, stored := q.led.log.Offset(request.Name)
			a.AtMax = !stored && !q.hasRoomForOffset(request.Name)
			a.Full = a.AtMax || (request.Kind == queryNewGroup && !stored && !q.admitName(request.Name))
			if !a.Full && (request.Kind == queryReset || !stored) {
				w.StoreOffset(request.Name, a.Value-1) // beforeFirst for offset 0
			}
		})
	}
	return a
}

// conflicts reports whether a group's members rule out a request: a reset, or a member that would count the
// partitions differently.
func (r *streamRef) conflicts(request *streamQuery) bool {
	partition, hasMembers := r.reading.GroupPartition(request.Name)
	return hasMembers && (request.Kind == queryReset || (partition < 0) != (request.Partition < 0))
}

// commit calls f under the queue's lock, and waits until the log is committed up to its end at that time. It
// returns false if that does not happen before ctx ends or another node leads.
func (q *localQueue) commit(ctx context.Context, f func(w *stream.Writer)) bool {
	t := q.b.acquire()
	q.lockFor(toPublish)
	gone, waits := q.gone, false
	w := &replicaWait{acks: confirm.NewAcks(q)}
	if !gone {
		q.write(t, func(w *stream.Writer) {
			if f(w); q.replicated.Load() {
				w.Mark()
			}
		})
		t.perform(q)
		if waits = q.leader != nil && q.leader.AwaitPublished(t.now, w); waits {
			q.armLeader(t.now)
		}
	}
	q.mu.Unlock()
	q.b.release(t)
	end := q.b.store.End()
	q.b.awaitDurable(end)
	if waits {
		select {
		case <-w.acks.Done:
		case <-ctx.Done():
			return false
		}
	}
	return !gone && !w.acks.Unknown.Load() && q.b.store.Durable() >= end
}

// startOffset returns the offset that a start stands for. It asks the leader only if this node cannot know, so
// that a replay can begin while the stream has no leader.
func (c *conn) startOffset(r *streamRef, start protocol.Start) (uint64, error) {
	switch start.Kind {
	case protocol.StartFirst:
		return 0, nil
	case protocol.StartOffset:
		return start.At, nil
	}
	a, err := c.query(r, streamQuery{Kind: queryStart, Start: start})
	return a.Value, err
}
