package streamread

import (
	"iter"

	"amqpd/internal/message"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/selector"
	"amqpd/internal/stream"
)

// Message is a message of a stream.
type Message struct {
	protocol.Message        // in the form of 0-9-1; see Form.Encoded
	Encoded          []byte // as it is stored; never nil
	Offset           uint64
	Redelivered      bool
}

// Form says which messages of a stream a reader wants, and how.
type Form struct {
	Stream    string             // its name
	Filter    *stream.Filter     // or nil
	Selector  *selector.Selector // or nil
	Encoded   bool               // messages are not converted, so only those published over 0-9-1 have that form
	HeaderMax int                // see amqp10.Decoder
}

// Messages yields the wanted messages of a chunk from an offset on. Each is valid until the next. It ends early if d
// postpones a sub-batch.
func (f Form) Messages(chunk stream.Record, from uint64, d *amqp10.Decoder) iter.Seq[*Message] {
	return func(yield func(*Message) bool) {
		var m Message
		var now int64
		if f.Selector != nil {
			now = steady.Now().UnixMilli()
		}
		next := chunk.First()
		for e := range chunk.Entries() {
			m.Offset, m.Redelivered = next, e.Redelivered
			next += uint64(e.Messages)
			if next <= from || f.Filter != nil && !f.Filter.Matches(e) {
				continue
			}
			for encoded := range d.Messages(e.Data) {
				if m.Offset >= from && (f.Selector == nil || f.Selector.MatchesEncoded(encoded, now)) && !yield(f.fill(&m, e, encoded, d)) {
					return
				}
				m.Offset++
			}
			if d.Postponed() {
				return
			}
		}
	}
}

// fill completes m, which is part of e, and returns it.
func (f *Form) fill(m *Message, e *stream.Entry, encoded []byte, d *amqp10.Decoder) *Message {
	if m.Encoded = encoded; encoded == nil {
		m.Encoded = []byte{}
	}
	switch {
	case e.Header != nil:
		m.Envelope, m.Header, m.Body = e.Envelope, e.Header, e.Data[len(e.Data)-message.BodySize(e.Header):]
	case f.Encoded:
		m.Message = protocol.Message{}
	default:
		m.Envelope, m.Header, m.Body = d.Convert(encoded, f.Stream)
	}
	return m
}
