package broker

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/consume"
	"amqpd/internal/broker/limits/quota"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/protocol"
	"amqpd/internal/stream"
	"amqpd/queue"
	"amqpd/store"
)

// streamConsumer is a channel's consumer of a stream, or of all partitions of a super stream. The connection's
// reader settles its deliveries, and its pump makes them (stream_delivery.go).
type streamConsumer struct {
	ch        *channel
	tag       string
	arguments amqp.Table
	prefetch  int // 0 means no limit
	noAck     bool
	filter    *stream.Filter
	group     string // or ""
	super     string // name of the super stream, or ""
	member    stream.MemberID
	pump      *streamread.Pump

	// mu comes before a stream's and the output's in the lock order. It is not held while a chunk is read.
	mu        sync.Mutex
	parts     []*streamPart // guarded by mu; replaced and never changed in place
	unsettled int           // guarded by mu: deliveries that count against prefetch
	cancelled bool          // guarded by mu: it delivers no more, and ends once its deliveries are settled
	credit    *queue.Credit // or nil; its fields are guarded by mu
	endsKnown bool          // guarded by mu: see report

	scratch deliveryScratch // only the pump uses it
}

// streamPart is one stream of a streamConsumer.
type streamPart struct {
	streamReader
	source    source
	k         *streamConsumer
	start     uint64           // where a turn begins if the group has no stored offset
	chunk     streamread.Place // only the pump uses it
	streamEnd uint64           // likewise; see streamConsumer.report

	// The rest is guarded by k.mu.
	offset   uint64        // the next to deliver for the first time
	turn     uint64        // the member's turn that offset and held belong to
	held     []heldMessage // the member's unsettled messages, in ascending order
	returned int           // how many of them were requeued
	numbers  uint64        // the last heldMessage.number
	handover handoverDeadline
	ended    bool
}

// heldMessage is a message that a group's offset must not pass yet. A delivery is known by its number and not
// by its offset, so that a settlement from an earlier turn cannot be taken for one of this turn.
type heldMessage struct {
	number, offset uint64
	failures       uint32
	returned       bool // it was requeued, and is to be delivered again
}

// consumeStreams starts a consumer of one stream, or of the partitions of the super stream named super.
func (ch *channel) consumeStreams(m *amqp.BasicConsume, refs []*queueRef, super, res string) error {
	const id = amqp.MethodBasicConsume
	credit := consume.Credit(m.Arguments)
	if ch.prefetch == 0 && credit == nil {
		return amqp.PreconditionFailed(id, "consumer prefetch count is not set for stream %s", res)
	}
	if m.NoAck && credit == nil {
		return amqp.NotImplemented(id, "automatic acknowledgement not supported by stream %s", res)
	}
	c := ch.c
	k := &streamConsumer{ch: ch, tag: m.ConsumerTag, arguments: m.Arguments, super: super, noAck: m.NoAck, credit: credit}
	if !consume.IsLink(m.Arguments) {
		k.prefetch = int(ch.prefetch)
	}
	var invalid string
	if k.group, k.filter, invalid = consume.Stream(m.Arguments); invalid != "" {
		return amqp.PreconditionFailed(id, "invalid arg '%s' for %s", invalid, res)
	}
	k.member = c.b.streams.reading.NewMemberID()
	parts, err := k.newParts(refs)
	if err != nil {
		return err
	}
	k.pump = c.b.streams.reading.NewPump(k.work)
	if ch.streams == nil {
		ch.streams = map[string]*streamConsumer{}
	}
	ch.streams[k.tag], ch.readStreams = k, true
	ch.streamConsumers = append(ch.streamConsumers, k)
	if !m.NoWait {
		ch.send(&amqp.BasicConsumeOk{ConsumerTag: k.tag})
	}
	for _, p := range parts {
		k.add(p)
	}
	if super != "" {
		c.b.streams.watchPartitions(k, true)
		k.followPartitions() // they may have changed meanwhile
	}
	return nil
}

// newParts returns a part for each of the consumer's streams. A group that has read a super stream before reads
// a partition that is new to it from the start. The first partition's offset, which is stored last, tells that.
func (k *streamConsumer) newParts(refs []*queueRef) (_ []*streamPart, err error) {
	c := k.ch.c
	start := consume.Start(k.arguments, steady.Stamp(c.b.clock()))
	if k.super != "" {
		a, err := c.query(refs[0].stream, streamQuery{Kind: queryOffset, Name: k.group})
		if err != nil {
			return nil, c.queryError(amqp.MethodBasicConsume, refs[0].stream, k.group, err)
		}
		if a.Known {
			start = protocol.Start{Kind: protocol.StartFirst}
		}
	}
	parts := make([]*streamPart, len(refs))
	for i, r := range slices.Backward(refs) {
		if parts[i], err = k.newPart(r.stream, i, start); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// newPart finds the place where the consumer starts in one of its streams. A new group's is stored, so that
// nothing published from now on is missed even if the consumer dies at once.
func (k *streamConsumer) newPart(r *streamRef, partition int, start protocol.Start) (*streamPart, error) {
	c := k.ch.c
	p := &streamPart{k: k, streamReader: streamReader{ref: r, c: c, memory: quota.SizeOfConsumer(k.tag, k.arguments)}}
	p.source = source{ref: r.queueRef, part: p, subscribed: true, ownTimeout: c.b.timeouts.OfConsumer(k.arguments)}
	p.filter, p.deleted, p.describe = k.filter, func() { k.drop(p) }, p.view
	p.chunk.Form = streamread.Form{Stream: r.name, Filter: k.filter, Encoded: c.session.Load().client.Encoded, HeaderMax: c.convertedHeaderMax()}
	p.chunk.Selector = consume.Selector(k.arguments)
	var err error
	if k.group == "" {
		p.start, err = c.startOffset(r, start)
	} else {
		if k.super == "" {
			partition = -1
		}
		p.member = r.reading.NewMember(k.member, k.group, partition, func() { k.pump.Kick() })
		var a streamAnswer
		a, err = c.query(r, streamQuery{Kind: queryNewGroup, Name: k.group, Start: start, Partition: partition})
		p.start = a.Value
	}
	p.offset = p.start
	p.next.Store(p.start)
	return p, c.queryError(amqp.MethodBasicConsume, r, k.group, err)
}

// queryError converts an error of conn.query to that for a client of 0-9-1.
func (c *conn) queryError(id amqp.MethodID, r *streamRef, group string, err error) error {
	switch {
	case errors.Is(err, errQueueGone):
		return c.noQueue(id, r.name)
	case errors.Is(err, errGroupConflict):
		return amqp.PreconditionFailed(id, "the members of group '%s' of %s must all read its super stream, or all only this stream",
			group, r.resource())
	case errors.Is(err, protocol.ErrUnavailable):
		return amqp.NotFound(id, "stream %s is not available: it has no leader, or too few replicas", r.resource()).Because(amqp.CauseUnavailable)
	}
	return err
}

// add starts to read a part.
func (k *streamConsumer) add(p *streamPart) {
	p.pump = k.pump
	if p.streamReader.start(amqp.MethodBasicConsume) != nil {
		p.c.post(p.deleted)
	}
	k.mu.Lock()
	k.parts = append(slices.Clip(k.parts), p)
	k.mu.Unlock()
	k.pump.Kick()
}

// drop ends a part whose stream was deleted or is no longer a partition. Without parts the consumer is
// cancelled.
func (k *streamConsumer) drop(p *streamPart) {
	k.ch.c.tasks.Join(k.ch.id) // if this channel deletes the stream, its reply comes first
	k.mu.Lock()
	p.end()
	last := !k.cancelled && !slices.ContainsFunc(k.parts, func(p *streamPart) bool { return !p.ended })
	k.mu.Unlock()
	if k.pump.Kick(); !last {
		return
	}
	if k.cancel(); k.ch.c.caps.cancelNotify {
		k.ch.send(&amqp.BasicCancel{ConsumerTag: k.tag, NoWait: true})
	}
	k.ch.updateView()
}

// end stops the part and leaves its group. REQUIRES k.mu.
func (p *streamPart) end() {
	if p.ended {
		return
	}
	p.ended, p.held, p.returned = true, nil, 0
	p.handover.stop()
	if p.member != nil {
		p.member.Leave()
	}
	p.unlist()
}

// cancel stops the deliveries. A member keeps its turn until the client has settled what it holds.
func (k *streamConsumer) cancel() {
	ch := k.ch
	if ch.streams[k.tag] == k {
		delete(ch.streams, k.tag)
	}
	ch.c.b.streams.watchPartitions(k, false)
	k.mu.Lock()
	k.cancelled = true
	for _, p := range k.parts {
		if len(p.held) == p.returned {
			p.end()
		}
	}
	k.mu.Unlock()
	k.pump.Kick()
	ch.streamConsumers = slices.DeleteFunc(ch.streamConsumers, (*streamConsumer).finished)
}

// finished reports whether the consumer is cancelled and has left all its groups.
func (k *streamConsumer) finished() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.cancelled && !slices.ContainsFunc(k.parts, func(p *streamPart) bool { return !p.ended })
}

// endStreams ends the channel's consumers of streams. What they hold goes to their groups' next members.
func (ch *channel) endStreams() {
	for _, k := range ch.streamConsumers {
		ch.c.b.streams.watchPartitions(k, false)
		k.mu.Lock()
		k.cancelled = true
		for _, p := range k.parts {
			p.end()
		}
		k.mu.Unlock()
		k.pump.Kick()
	}
	ch.streams, ch.streamConsumers = nil, nil
}

// settleStreams applies the gathered settlements for streams, and leaves the others in ch.acks.
func (ch *channel) settleStreams(how queue.Settlement) {
	n := 0
	for i := range ch.acks {
		if p := ch.acks[i].src.part; p != nil {
			p.settle(ch.c.batch, ch.acks[i].ranges, how)
			continue
		}
		ch.acks[n], ch.acks[i] = ch.acks[i], ch.acks[n]
		n++
	}
	ch.acks = ch.acks[:n]
}

// settle makes room for more deliveries. Only a member of a group gets a requeued message again.
func (p *streamPart) settle(t *batch, numbers []store.Range, how queue.Settlement) {
	k := p.k
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range numbers {
		n := r.To - r.From + 1
		if k.unsettled -= int(n); how == queue.Ack {
			p.ref.reading.CountAcked(n)
		}
		byNumber := func(h heldMessage, number uint64) int { return cmp.Compare(h.number, number) }
		from, _ := slices.BinarySearchFunc(p.held, r.From, byNumber)
		to, _ := slices.BinarySearchFunc(p.held, r.To+1, byNumber)
		switch {
		case how.Requeues():
			for i := from; i < to; i++ {
				p.held[i].returned = true
				if how != queue.Release && how != queue.Decline {
					p.held[i].failures++
				}
			}
			p.returned += to - from
		case from == 0:
			p.held = p.held[to:]
		default:
			p.held = slices.Delete(p.held, from, to)
		}
	}
	p.saveProgress()
	t.kickLater(k.pump)
}

// saveProgress gives the group the highest offset up to which everything is settled or filtered out.
// REQUIRES k.mu.
func (p *streamPart) saveProgress() {
	if p.turn == 0 || p.ended {
		return
	}
	done := p.offset
	if len(p.held) > 0 {
		done = p.held[0].offset
	}
	p.member.Ack(p.turn, done-1)
}

// view implements streamReader.describe.
func (p *streamPart) view(v *StreamConsumerView) {
	k := p.k
	v.Tag, v.Number, v.Channel = k.tag, int(k.ch.id), channelName(v.Conn.Name, k.ch.id)
	v.AckRequired, v.Prefetch, v.Arguments = !k.noAck, k.prefetch, k.arguments
	v.Timeout = p.source.timeout()
	k.mu.Lock()
	defer k.mu.Unlock()
	if v.Unacked = k.unsettled; p.member != nil {
		v.Unacked = len(p.held) - p.returned
	}
	if v.Unacked > 0 {
		v.HeldSince = k.ch.heldSince(&p.source, p.ref.b.clock())
	}
	if v.Credits = k.prefetch - k.unsettled; k.credit != nil {
		v.Credits = int(min(k.credit.Left(), math.MaxInt32))
	}
}
