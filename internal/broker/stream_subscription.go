package broker

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/protocol"
	"amqpd/internal/stream"
)

// streamSubscription implements protocol.Subscription. Its pump sends whole chunks, as they are stored.
type streamSubscription struct {
	streamReader
	id      uint8
	request protocol.Subscribe
	codec   protocol.StreamCodec

	// The connection's reader owns a member's dialogue with its client.
	told     uint64 // the turn that the client was last told it has, or 0
	asked    bool   // the client has yet to answer an Activate
	released uint64 // the turn that ends with that answer
	handover handoverDeadline

	pieces []stream.Record // the pump's: the rest of a chunk that was split

	// mu comes before the stream's and the output's in the lock order.
	mu     sync.Mutex
	credit int    // guarded by mu
	offset uint64 // guarded by mu: the chunk that holds it is next
	active bool   // guarded by mu: chunks may be sent
	turn   uint64 // guarded by mu: the member's turn, while it is active
	closed bool   // guarded by mu
}

// maxCredit limits a subscription's credit, so that it cannot overflow.
const maxCredit = math.MaxInt32

func (s *streamSession) Subscribe(id uint8, request protocol.Subscribe) (protocol.Subscription, error) {
	k := &streamSubscription{id: id, request: request, codec: s.codec, credit: request.Credit}
	if err := s.run(func() error { return k.begin(s) }); err != nil {
		if s.subscriptions[id] == k {
			k.Close()
		}
		return nil, err
	}
	return k, nil
}

func (k *streamSubscription) begin(s *streamSession) (err error) {
	c, request := s.c, &k.request
	if s.subscriptions[k.id] != nil {
		return fmt.Errorf("the codec starts subscription %d twice", k.id)
	}
	if k.ref, err = c.readableStream(request.Stream); err != nil {
		return err
	}
	k.c, k.describe = c, k.view
	k.deleted = func() {
		if s.subscriptions[k.id] == k {
			s.codec.Unavailable(request.Stream)
		}
	}
	if len(request.Filter) > 0 {
		k.filter = stream.NewFilter(request.Filter, request.Unfiltered)
	}
	if request.Group == "" {
		k.offset, err = k.resolve(request.Start)
	} else {
		err = k.prepareMember()
	}
	if err != nil {
		return err
	}
	k.next.Store(k.offset)
	k.pump = c.b.streams.reading.NewPump(k.work)
	s.subscriptions[k.id] = k
	k.subscriptionEvent("consumer.created")
	if err := k.start(0); err != nil || k.member != nil {
		return err
	}
	activate := func() { k.activate(0, k.offset) }
	if request.Delay > 0 {
		time.AfterFunc(request.Delay, func() { c.post(activate) })
	} else {
		c.post(activate) // after the codec's reply
	}
	return nil
}

// resolve returns the offset that a start stands for. An offset beyond the end means the next message.
func (k *streamSubscription) resolve(start protocol.Start) (uint64, error) {
	if l := k.ref.log.Load(); start.Kind != protocol.StartOffset || l != nil && start.At <= l.Stats().NextOffset {
		return k.c.startOffset(k.ref, start)
	}
	end, err := k.c.startOffset(k.ref, protocol.Start{Kind: protocol.StartNext})
	return min(start.At, end), err
}

// prepareMember checks that the subscription suits its group.
func (k *streamSubscription) prepareMember() error {
	request, partition := &k.request, -1
	if len(request.Group) > streamread.MaxName {
		return amqp.PreconditionFailed(0, "a group's name may have at most %d bytes", streamread.MaxName)
	}
	if request.Super != "" {
		names, _ := k.c.vhost.router.Partitions(request.Super)
		if partition = slices.Index(names, request.Stream); partition < 0 {
			return amqp.PreconditionFailed(0, "%s is not a partition of '%s'", k.ref.resource(), request.Super)
		}
	}
	k.member = k.ref.reading.NewMember(k.c.b.streams.reading.NewMemberID(), request.Group, partition, func() { k.c.post(k.followTurn) })
	a, err := k.c.query(k.ref, streamQuery{Kind: queryJoin, Name: request.Group, Start: request.Start, Partition: partition})
	if k.offset = min(a.Value, a.End); request.Start.Kind == protocol.StartFirst {
		k.offset = 0
	}
	return err
}

// activate lets the subscription send from an offset on.
func (k *streamSubscription) activate(turn, offset uint64) {
	k.mu.Lock()
	k.active, k.turn, k.offset = true, turn, offset
	k.mu.Unlock()
	k.next.Store(offset)
	k.pump.Kick()
}

// followTurn tells the client of a change of its turn, one question at a time.
func (k *streamSubscription) followTurn() {
	if k.asked || k.c.streams.subscriptions[k.id] != k {
		return
	}
	switch now := k.member.Current(); {
	case k.told != 0 && (k.told != now.Number || now.Recalled):
		k.mu.Lock()
		k.active = false
		k.mu.Unlock()
		k.released, k.told = k.told, 0
	case now.Recalled:
		k.member.Release(now.Number) // the client never knew of it
		return
	case k.told != now.Number:
		k.told = now.Number
	default:
		return
	}
	k.asked = true
	k.handover.start(k.evict, k.c)
	k.codec.Activate(k.id, k.told != 0)
}

func (k *streamSubscription) Answer(start protocol.Start) {
	if !k.asked {
		return
	}
	k.asked = false
	k.handover.stop()
	if k.told == 0 {
		k.member.Release(k.released)
		k.pump.Kick()
		k.followTurn()
		return
	}
	k.mu.Lock()
	offset := k.offset
	k.mu.Unlock()
	if start.Kind != protocol.StartUnchanged {
		var err error
		if offset, err = k.resolve(start); err != nil {
			k.c.post(k.deleted)
			return
		}
	}
	k.activate(k.told, offset)
	k.followTurn()
}

func (k *streamSubscription) Credit(chunks int) (active bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.credit == 0 && k.active {
		k.c.batch.kickLater(k.pump)
	}
	k.credit = min(k.credit+chunks, maxCredit)
	return k.member == nil || k.told != 0
}

func (k *streamSubscription) Close() {
	if k.c.streams.subscriptions[k.id] != k {
		return
	}
	delete(k.c.streams.subscriptions, k.id)
	k.subscriptionEvent("consumer.deleted")
	k.mu.Lock()
	k.closed = true
	k.mu.Unlock()
	k.handover.stop()
	if k.member != nil {
		k.member.Leave()
	}
	k.unlist()
	k.pump.Kick()
}

// work is the function of the subscription's pump.
func (k *streamSubscription) work() bool {
	out := &k.c.out
	defer out.Flush()
	for first := true; ; first = false {
		k.mu.Lock()
		closed, active, offset, credit := k.closed, k.active, k.offset, k.credit
		turn := k.turn
		k.mu.Unlock()
		if closed || !active || k.ref.paused.Load() || !k.mayRead() || (k.member != nil && !k.member.MayDeliver(turn)) {
			k.cursor.Close()
			return !closed
		}
		if credit == 0 || !out.Room() {
			if k.pump.Stalled(!first) {
				k.cursor.Close()
			}
			return true
		}
		chunk, in := k.chunkAt(offset, first)
		if k.member != nil && !k.member.MayDeliver(turn) {
			continue // a slow disk has outlasted the turn
		}
		if !k.send(offset, chunk, in) {
			return true
		}
		if out.Size() >= wire.OutputChunk {
			out.Flush()
		}
	}
}

// chunkAt returns the chunk that holds an offset, or the next that passes the filter. With choose, the cursor may change
// to another replica.
func (k *streamSubscription) chunkAt(offset uint64, choose bool) (chunk stream.Record, in stream.Extent) {
	if len(k.pieces) == 0 || k.pieces[0].First() != offset {
		k.pieces = nil
		k.cursor.Seek(offset)
		if choose {
			k.cursor.Choose()
		}
		chunk, in = k.cursor.Next(k.c.out.TakesFiles() && !k.isTraced() && !k.request.SplitBatches)
	}
	if chunk != nil && k.request.SplitBatches {
		k.pieces = chunk.Pieces(offset)
	}
	if len(k.pieces) > 0 {
		chunk, k.pieces = k.pieces[0], k.pieces[1:]
	}
	return chunk, in
}

// send sends the chunk that was found at an offset, unless the subscription has changed since. It returns
// false if there was none.
func (k *streamSubscription) send(offset uint64, chunk stream.Record, in stream.Extent) bool {
	out := &k.c.out
	if in.Size > 0 && !out.Claim() {
		return false
	}
	k.mu.Lock()
	current := !k.closed && k.active && k.offset == offset
	if current && len(k.pieces) > 0 {
		k.offset = k.pieces[0].First()
	} else if current {
		k.offset = k.cursor.Offset()
	}
	var before wire.Backlog
	if current = current && chunk != nil; current {
		k.credit--
		encoded := chunk.Chunk()
		out.Mu.Lock()
		if !out.Closed() {
			b := k.codec.AppendChunkHead(out.Tail(methodRoom+len(encoded)), k.id, k.cursor.LastChunk(), len(encoded)+in.Size)
			out.SetTail(append(b, encoded...))
		}
		if in.Size > 0 {
			before = out.TakeBacklog()
		}
		out.Mu.Unlock()
	}
	k.mu.Unlock()
	if current {
		k.count(chunk.Next()-chunk.First(), chunk.Next())
		k.ref.b.streams.counters.deliveredInChunks.Add(chunk.Next() - chunk.First())
		if in.Size == 0 && k.isTraced() {
			k.traceChunk(chunk, offset)
		}
	}
	if in.Size > 0 {
		out.SendFile(before, in)
	}
	return chunk != nil
}

func (k *streamSubscription) tag() string { return fmt.Sprintf("stream.subid-%d", k.id) }

// view implements streamReader.describe.
func (k *streamSubscription) view(v *StreamConsumerView) {
	v.Tag, v.Subscription, v.Arguments = k.tag(), int(k.id), k.request.Properties
	v.Prefetch, v.Timeout = k.request.Credit, -1
	k.mu.Lock()
	defer k.mu.Unlock()
	v.Credits = k.credit
}
