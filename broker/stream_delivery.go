package broker

import (
	"iter"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/broker/internal/streamread"
	"amqpd/internal/amqp10"
	"amqpd/message"
	"amqpd/protocol"
	"amqpd/stream"
)

// This file is the pump of a streamConsumer. It takes chunks apart, and delivers their messages as far as the
// prefetch limit and the output allow.

// streamMessage is a message of a stream in the form of 0-9-1.
type streamMessage struct {
	protocol.Message
	offset      uint64
	redelivered bool
}

// messagesOf yields the messages of a chunk from an offset on that pass a filter. Each is valid until the next.
// A message that was published over 0-9-1 is returned as it came, and any other is converted. It ends early
// if d postpones a sub-batch.
func messagesOf(chunk stream.Record, from uint64, filter *stream.Filter, name string, d *amqp10.Decoder) iter.Seq[*streamMessage] {
	return func(yield func(*streamMessage) bool) {
		var m streamMessage
		next := chunk.First()
		for e := range chunk.Entries() {
			m.offset, m.redelivered = next, e.Redelivered
			if next += uint64(e.Messages); next <= from || filter != nil && !filter.Matches(e) {
				continue
			}
			if e.Header != nil {
				m.Envelope, m.Header, m.Body = e.Envelope, e.Header, e.Data[len(e.Data)-message.BodySize(e.Header):]
				if !yield(&m) {
					return
				}
				continue
			}
			for encoded := range d.Messages(e.Data) {
				if m.offset >= from {
					if m.Envelope, m.Header, m.Body = d.Convert(encoded, name); !yield(&m) {
						return
					}
				}
				m.offset++
			}
			if d.Postponed() {
				return
			}
		}
	}
}

// chunkReader is a place inside a chunk, which may hold far more messages than a consumer has room for.
type chunkReader struct {
	next    func() (*streamMessage, bool) // nil between chunks
	stop    func()
	at, end uint64 // the offsets that are left
	decoder *amqp10.Decoder
}

// isAt reports whether the reader goes on with the given offset.
func (r *chunkReader) isAt(offset uint64) bool { return r.next != nil && r.at == offset }

func (r *chunkReader) close() {
	if r.next != nil {
		r.stop()
		r.next, r.stop = nil, nil
	}
}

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
	p.chunk.close()
	p.cursor.Close()
	p.chunk.decoder = nil
}

// deliverSome delivers up to deliveriesPerTurn messages. It reports whether more may be possible.
func (p *streamPart) deliverSome() (more bool) {
	k := p.k
	if p.member != nil && !p.takeTurn() || p.ref.paused.Load() {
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
		loads := !p.chunk.isAt(want)
		k.mu.Unlock()
		m, next := p.read(want)
		k.mu.Lock()
		if more = m != nil || next > want; !more || loads && p.member != nil && !p.member.MayDeliver(p.turn) {
			break // a slow disk may have outlasted the turn
		}
		if p.ended || k.cancelled || p.wanted() != want {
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
	return !k.cancelled && k.unsettled < k.prefetch && !c.life.ending.Load() && c.out.Room()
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

// unpackRetry is the pause of a consumer whose next sub-batch found no memory to be unpacked in.
const unpackRetry = 100 * time.Millisecond

// read returns the first message from the offset want on, and the offset after it. Without a message, next says
// up to where there is none, because it is filtered out or was removed.
func (p *streamPart) read(want uint64) (m *streamMessage, next uint64) {
	r := &p.chunk
	if !r.isAt(want) {
		r.close()
		p.cursor.Seek(want)
		p.cursor.Choose()
		chunk, _ := p.cursor.Next(false)
		if chunk == nil {
			r.decoder = nil
			return nil, p.cursor.Offset()
		}
		if r.decoder == nil {
			r.decoder = &amqp10.Decoder{HeaderMax: p.c.convertedHeaderMax()}
		}
		r.next, r.stop = iter.Pull(messagesOf(chunk, want, p.k.filter, p.ref.name, r.decoder))
		r.end = chunk.Next()
	}
	if m, _ = r.next(); m == nil {
		if r.close(); r.decoder.Postponed() {
			p.k.pump.KickIn(unpackRetry)
			return nil, want
		}
		if r.end <= want { // the chunk was already used up
			return p.read(want)
		}
		return nil, r.end
	}
	r.at = m.offset + 1
	return m, r.at
}

// convertedHeaderMax returns the size of the largest content header that fits into one of the client's frames, once
// it has the offset and the partition. Some clients close the connection on a larger frame, and could never get past
// that message.
func (c *conn) convertedHeaderMax() int {
	const added = 64 + streamread.MaxName
	return max(int(c.session.Load().client.FrameMax)-amqp.FrameOverhead-added, 0)
}

// advance moves on to the offset next, and delivers m if it is wanted. REQUIRES k.mu.
func (p *streamPart) advance(m *streamMessage, next uint64) (delivered bool) {
	if i := p.firstReturned(); i >= 0 {
		h := &p.held[i]
		if p.returned--; m == nil || m.offset != h.offset { // retention has removed it
			p.held = slices.Delete(p.held, i, i+1)
			return false
		}
		h.returned = false
		p.ref.reading.CountRedelivered()
		p.write(m, h.number, true)
		return true
	}
	if p.offset = next; m == nil {
		return false
	}
	if p.numbers++; p.member != nil {
		p.held = append(p.held, heldMessage{number: p.numbers, offset: m.offset})
	}
	p.write(m, p.numbers, m.redelivered)
	return true
}

// write encodes a delivery into the consumer's output. REQUIRES k.mu.
func (p *streamPart) write(m *streamMessage, number uint64, redelivered bool) {
	k, partition := p.k, ""
	if k.super != "" {
		partition = p.ref.name
	}
	ch, d := k.ch, &k.scratch.delivery
	k.unsettled++
	k.scratch.written++
	k.scratch.header = message.AppendWithOffset(k.scratch.header[:0], m.Header, m.offset, partition)
	if p.ref.b.traces.On() {
		p.ref.traceDelivery(ch.c, redelivered, false, traced(m.Envelope, k.scratch.header, m.Body))
	}
	if p.ref.vhost.traced.Load() {
		p.ref.b.tracing.delivered(ch, p.ref.queueRef, redelivered, m.Envelope, k.scratch.header, m.Body)
	}
	ch.c.out.Mu.Lock()
	defer ch.c.out.Mu.Unlock()
	if ch.counts[Deliver]++; redelivered {
		ch.counts[Redeliver]++
	}
	d.Envelope, d.Header, d.Body, d.Consumer, d.Redelivered = m.Envelope, k.scratch.header, m.Body, k.tag, redelivered
	ch.unacked.setTime(k.scratch.now)
	d.Tag = ch.unacked.push(&p.source, number, 0)
	ch.writeDelivery(d)
}
