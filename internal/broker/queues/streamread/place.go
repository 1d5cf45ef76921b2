package streamread

import (
	"iter"
	"time"

	"amqpd/internal/message/amqp10"
)

// Place is a consumer's place inside a chunk, which may hold far more messages than it has room for. Only the pump
// uses it.
type Place struct {
	Form
	next    func() (*Message, bool) // nil between chunks
	stop    func()
	at, end uint64 // the offsets that are left
	decoder *amqp10.Decoder
}

// IsAt reports whether the current chunk goes on with the given offset.
func (r *Place) IsAt(offset uint64) bool { return r.next != nil && r.at == offset }

// Close frees what r holds. It stays usable.
func (r *Place) Close() {
	r.leaveChunk()
	r.decoder = nil
}

func (r *Place) leaveChunk() {
	if r.next != nil {
		r.stop()
		r.next, r.stop = nil, nil
	}
}

// unpackRetry is the pause of a consumer whose next sub-batch found no memory to be unpacked in.
const unpackRetry = 100 * time.Millisecond

// Read returns the first message from the offset want on, and the offset after it. Without a message, next says
// up to where there is none, because it is filtered out or was removed.
func (r *Place) Read(k *Cursor, pump *Pump, want uint64) (m *Message, next uint64) {
	if !r.IsAt(want) {
		r.leaveChunk()
		k.Seek(want)
		k.Choose()
		chunk, _ := k.Next(false)
		if chunk == nil {
			r.decoder = nil
			return nil, k.Offset()
		}
		if r.decoder == nil {
			r.decoder = &amqp10.Decoder{HeaderMax: r.HeaderMax}
		}
		r.next, r.stop = iter.Pull(r.Messages(chunk, want, r.decoder))
		r.end = chunk.Next()
	}
	if m, _ = r.next(); m != nil {
		r.at = m.Offset + 1
		return m, r.at
	}
	r.leaveChunk()
	switch {
	case r.decoder.Postponed():
		pump.KickIn(unpackRetry)
		return nil, want
	case r.end <= want: // the chunk was already used up
		return r.Read(k, pump, want)
	}
	return nil, r.end
}

// Convert gives the last result of Read the form of 0-9-1, if it lacks that.
func (r *Place) Convert(m *Message) {
	if m.Header == nil {
		m.Envelope, m.Header, m.Body = r.decoder.Convert(m.Encoded, r.Stream)
	}
}
