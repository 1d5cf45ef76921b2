package broker

import (
	"slices"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/message"
	"amqpd/internal/protocol"
)

// This file is the pump of a streamConsumer. It takes chunks apart, and delivers their messages as far as the
// prefetch limit and the output allow.

// deliveryScratch is the working memory of a consumer's pump.
type deliveryScratch struct {
	delivery protocol.Delivery
	header   []byte
	written  uint64 // deliveries so far
	now      int64  // unix ms at which the current step began
	first    int    // index of the part that is served first
}

// deliveriesPerTurn is how many messages one partition delivers before the next is served.
const deliveriesPerTurn = 256

// work is the function of the consumer's pump.
func (k *streamConsumer) work() bool {
	out, before := &k.ch.c.out, k.scratch.written
	for more := true; more; {
		more = false
		k.scratch.now = k.ch.c.b.clock()
		parts := k.liveParts()
		k.scratch.first++ // so that no partition takes all the room under the prefetch limit
		for i := range parts {
			more = parts[(k.scratch.first+i)%len(parts)].deliverSome() || more
		}
		out.Flush()
	}
	k.scratch.delivery = protocol.Delivery{}
	finished := k.finished()
	parts := k.liveParts()
	if k.credit != nil && k.report(parts) {
		out.Flush()
	}
	k.mu.Lock()
	full := !k.hasRoom()
	k.mu.Unlock()
	if full && !finished && k.pump.Stalled(k.scratch.written != before) {
		for _, p := range parts {
			p.rest()
		}
	}
	return !finished
}

// liveParts frees the parts that have ended, and returns the others.
func (k *streamConsumer) liveParts() []*streamPart {
	k.mu.Lock()
	defer k.mu.Unlock()
	ended := func(p *streamPart) bool { return p.ended }
	if slices.ContainsFunc(k.parts, ended) {
		for _, p := range k.parts {
			if p.ended {
				p.rest()
			}
		}
		k.parts = slices.DeleteFunc(slices.Clone(k.parts), ended)
	}
	return k.parts
}

// rest frees what the part holds for reading.
func (p *streamPart) rest() {
	p.chunk.Close()
	p.cursor.Close()
}

// deliverSome delivers up to deliveriesPerTurn messages. It reports whether more may be possible.
func (p *streamPart) deliverSome() (more bool) {
	k := p.k
	if (p.member != nil && !p.takeTurn()) || p.ref.paused.Load() || !p.mayRead() {
		p.rest()
		return false
	}
	var delivered uint64
	k.mu.Lock()
	defer k.mu.Unlock()
	for range deliveriesPerTurn {
		if more = !p.ended && k.hasRoom(); !more {
			break
		}
		want := p.wanted()
		loads := !p.chunk.IsAt(want)
		k.mu.Unlock()
		m, next := p.chunk.Read(&p.cursor, k.pump, want)
		k.mu.Lock()
		if more = m != nil || next > want; !more || loads && p.member != nil && !p.member.MayDeliver(p.turn) {
			break // a slow disk may have outlasted the turn
		}
		if p.ended || k.cancelled || k.credit.Left() == 0 || p.wanted() != want {
			continue // the cursor goes back if the message is still needed
		}
		if p.advance(m, next) {
			delivered++
		} else if loads {
			break // the filter may have skipped many chunks, and other partitions are waiting
		}
	}
	if delivered > 0 {
		p.count(delivered, p.offset)
		p.ref.b.streams.counters.delivered.Add(delivered)
	}
	p.saveProgress()
	return more
}

// hasRoom reports whether another message may be delivered. REQUIRES k.mu.
func (k *streamConsumer) hasRoom() bool {
	c := k.ch.c
	return !k.cancelled && (k.unsettled < k.prefetch || k.prefetch == 0) &&
		(k.credit == nil || k.credit.Left() > 0 && !k.ch.paused.Load()) && !c.life.ending.Load() && c.out.Room()
}

// takeTurn follows the changes of a member's turn, and reports whether it may deliver.
func (p *streamPart) takeTurn() bool {
	p.k.mu.Lock()
	defer p.k.mu.Unlock()
	now := p.member.Current()
	if now.Number != p.turn {
		p.turn, p.held, p.returned, p.offset = now.Number, nil, 0, p.start
		if p.handover.stop(); now.Stored {
			p.offset = now.Offset + 1
		}
		p.next.Store(p.offset)
	}
	switch settled := len(p.held) == p.returned; {
	case p.ended:
	case !p.k.cancelled && !now.Recalled:
		return p.member.MayDeliver(p.turn)
	case !settled:
		p.handover.start(p.overdue, p.c)
	case p.k.cancelled:
		p.end()
	default:
		p.handover.stop()
		p.member.Release(p.turn)
	}
	return false
}

// overdue ends a turn whose messages were not settled in time. The connection of a cancelled consumer stays,
// because its client may be finishing long work, with no other member waiting.
func (p *streamPart) overdue() {
	p.k.mu.Lock()
	waits, cancelled := p.handover.timer != nil, p.k.cancelled
	p.k.mu.Unlock()
	if waits && cancelled {
		p.k.drop(p)
	} else if waits {
		p.evict()
	}
}

// wanted returns the offset of the oldest requeued message, or else of the next new one. REQUIRES k.mu.
func (p *streamPart) wanted() uint64 {
	if i := p.firstReturned(); i >= 0 {
		return p.held[i].offset
	}
	return p.offset
}

func (p *streamPart) firstReturned() int {
	if p.returned == 0 {
		return -1
	}
	return slices.IndexFunc(p.held, func(h heldMessage) bool { return h.returned })
}

// convertedHeaderMax returns the size of the largest content header that fits into one of the client's frames, once
// it has the offset and the partition. Some clients close the connection on a larger frame, and could never get past
// that message.
func (c *conn) convertedHeaderMax() int {
	const added = 64 + streamread.MaxName
	return max(int(c.session.Load().client.FrameMax)-amqp.FrameOverhead-added, 0)
}

// advance moves on to the offset next, and delivers m if it is wanted. REQUIRES k.mu.
func (p *streamPart) advance(m *streamread.Message, next uint64) (delivered bool) {
	if i := p.firstReturned(); i >= 0 {
		h := &p.held[i]
		if p.returned--; m == nil || m.Offset != h.offset { // retention has removed it
			p.held = slices.Delete(p.held, i, i+1)
			return false
		}
		h.returned = false
		p.ref.reading.CountRedelivered()
		p.write(m, h.number, h.failures, true)
		return true
	}
	if p.offset = next; m == nil {
		return false
	}
	if p.numbers++; p.member != nil && !p.k.noAck {
		p.held = append(p.held, heldMessage{number: p.numbers, offset: m.Offset})
	}
	p.write(m, p.numbers, 0, m.Redelivered)
	return true
}

// write encodes a delivery into the consumer's output. REQUIRES k.mu.
func (p *streamPart) write(m *streamread.Message, number uint64, failures uint32, redelivered bool) {
	k, partition := p.k, ""
	if k.super != "" {
		partition = p.ref.name
	}
	ch, d := k.ch, &k.scratch.delivery
	k.scratch.written++
	if k.credit != nil {
		k.credit.Sent++
	}
	live, logged := p.ref.b.traces.On(), p.ref.vhost.traced.Load()
	if !p.chunk.Encoded || live || logged {
		p.chunk.Convert(m)
		k.scratch.header = message.AppendWithOffset(k.scratch.header[:0], m.Header, m.Offset, partition)
	}
	if live {
		p.ref.traceDelivery(ch.c, redelivered, k.noAck, traced(m.Envelope, k.scratch.header, m.Body))
	}
	if logged {
		p.ref.b.tracing.delivered(ch, p.ref.queueRef, redelivered, m.Envelope, k.scratch.header, m.Body)
	}
	ch.c.out.Mu.Lock()
	defer ch.c.out.Mu.Unlock()
	if redelivered {
		ch.counts[Redeliver]++
	}
	d.Consumer, d.Redelivered, d.Failures = k.tag, redelivered, failures
	if p.chunk.Encoded {
		d.Encoded, d.Offset = m.Encoded, m.Offset
	} else {
		d.Envelope, d.Header, d.Body = m.Envelope, k.scratch.header, m.Body
	}
	if k.noAck {
		ch.counts[DeliverNoAck]++
		d.Tag = ch.unacked.tag()
	} else {
		k.unsettled++
		ch.counts[Deliver]++
		ch.unacked.setTime(k.scratch.now)
		d.Tag = ch.unacked.push(&p.source, number, 0)
	}
	ch.writeDelivery(d)
}

// report answers the consumer's flow if that is due, and reports whether it did. A replica may not know of the
// latest confirmed messages, so the leaders are asked where their streams end, once for each flow.
func (k *streamConsumer) report(parts []*streamPart) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.credit.Asks() && !k.endsKnown && !k.cancelled {
		k.endsKnown = true // a new flow clears it
		k.mu.Unlock()
		failed := slices.ContainsFunc(parts, func(p *streamPart) bool { return !p.findEnd() })
		k.mu.Lock()
		if failed {
			k.endsKnown = false
			k.pump.KickIn(queryPause)
		}
	}
	var available uint64
	for _, p := range parts {
		if !p.ended && !p.ref.paused.Load() && p.mayRead() && (p.member == nil || p.member.MayDeliver(p.turn)) {
			available += p.streamEnd - min(p.offset, p.streamEnd) + uint64(p.returned)
		}
	}
	if k.cancelled || !k.endsKnown || !k.credit.Due(available > 0, !k.hasRoom()) {
		return false
	}
	k.ch.c.out.Mu.Lock()
	defer k.ch.c.out.Mu.Unlock()
	k.ch.report(k.tag, k.credit.Answer(available))
	return true
}

// findEnd sets streamEnd, and returns false if the stream's leader does not answer.
func (p *streamPart) findEnd() bool {
	if l := p.ref.Led(); l != nil {
		p.streamEnd = l.Stats().NextOffset
		return true
	}
	request := streamQuery{Kind: queryStart, Queue: p.ref.id, Start: protocol.Start{Kind: protocol.StartNext}}
	var a streamAnswer
	if at := p.ref.home(); at.led {
		a, _ = peer.Ask[streamAnswer](p.ref.b.node, at.node, serviceQuery, queryAttempt, request)
	}
	if p.streamEnd = a.End; a.FirstChunk == a.End { // retention has left nothing to read up to there
		p.streamEnd = 0
	}
	return a.Answered
}
