package stream

import (
	"bytes"
	"iter"

	"amqpd/internal/plumbing/varint"
)

// Entry is one message of a chunk, or one sub-batch of messages.
type Entry struct {
	// Data is the entry as a chunk holds it: a u32 length and the message, or a sub-batch with its head.
	Data []byte
	// Body, for Writer.Add only, is the rest of the entry after Data. It saves the caller a copy.
	Body     []byte
	Messages int // 1, or the size of a sub-batch

	Filter   []byte // the filter value, if Filtered is set
	Filtered bool

	// Envelope and Header are those of an AMQP 0-9-1 publish, or nil. Its body ends the entry.
	Envelope, Header []byte
	Redelivered      bool // the message may be a repeat of an earlier one
}

// A sub-batch starts with a byte that has batchBit, its number of messages (u16), its unpacked length
// (u32) and its length (u32).
const (
	batchBit  = 0x80
	batchHead = 11
)

// The notes have a byte of these flags for each entry, followed by the values that are new. Entries
// after the last note have no flags, so the notes of most stream protocol chunks are empty.
const (
	noteFilter = 1 << iota
	noteEnvelope
	noteHeader
	noteRedelivered
	noteNewFilter // otherwise the value is the last one given in this record
	noteNewEnvelope
	noteNewHeader
)

// noteWriter builds the notes of a chunk.
type noteWriter struct {
	b                        []byte
	plain                    int    // entries without flags since the last note
	filter, envelope, header []byte // the last values; they point into b or an earlier array of it
}

func (n *noteWriter) reset() { *n = noteWriter{b: n.b[:0]} }

// add appends the note of e, and reports whether it has a filter value that differs from the last.
func (n *noteWriter) add(e *Entry) (newFilter bool) {
	if !e.Filtered && e.Envelope == nil && e.Header == nil && !e.Redelivered {
		n.plain++
		return false
	}
	n.b = append(n.b, make([]byte, n.plain+1)...)
	n.plain = 0
	at, flags := len(n.b)-1, byte(0)
	if e.Filtered {
		flags |= noteFilter | n.value(&n.filter, e.Filter, noteNewFilter)
	}
	if e.Envelope != nil {
		flags |= noteEnvelope | n.value(&n.envelope, e.Envelope, noteNewEnvelope)
	}
	if e.Header != nil {
		flags |= noteHeader | n.value(&n.header, e.Header, noteNewHeader)
	}
	if e.Redelivered {
		flags |= noteRedelivered
	}
	n.b[at] = flags
	return flags&noteNewFilter != 0
}

// value appends v and returns flag, unless v equals *last.
func (n *noteWriter) value(last *[]byte, v []byte, flag byte) byte {
	if *last != nil && bytes.Equal(*last, v) {
		return 0
	}
	n.b = appendBytes(n.b, v)
	*last = n.b[len(n.b)-len(v):]
	return flag
}

// Entries yields the entries of a chunk. The Entry is reused, and its slices point into r.
func (r Record) Entries() iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		if r.kind() != kindChunk || len(r) < r.size() {
			return
		}
		var e Entry
		for s := (entryScanner{data: r.data(), notes: varint.NewReader(r.notes())}); s.next(&e) && yield(&e); {
		}
	}
}

// entryScanner reads the entries of a chunk together with their notes.
type entryScanner struct {
	data                     []byte
	notes                    varint.Reader
	filter, envelope, header []byte
}

// next fills e with the next entry. It reports false at the end and at a malformed entry.
func (s *entryScanner) next(e *Entry) bool {
	size, messages := 0, 1
	switch {
	case len(s.data) >= 4 && s.data[0]&batchBit == 0:
		size = 4 + int(be.Uint32(s.data))
	case len(s.data) >= batchHead:
		size, messages = batchHead+int(be.Uint32(s.data[batchHead-4:])), int(be.Uint16(s.data[1:]))
	}
	if size == 0 || size > len(s.data) {
		return false
	}
	*e = Entry{Data: s.data[:size:size], Messages: messages}
	s.data = s.data[size:]
	if s.notes.Len() == 0 {
		return true
	}
	flags := s.notes.Uint8()
	if flags&noteNewFilter != 0 {
		s.filter = s.notes.Prefixed()
	}
	if flags&noteNewEnvelope != 0 {
		s.envelope = s.notes.Prefixed()
	}
	if flags&noteNewHeader != 0 {
		s.header = s.notes.Prefixed()
	}
	if flags&noteFilter != 0 {
		e.Filter, e.Filtered = s.filter, true
	}
	if flags&noteEnvelope != 0 {
		e.Envelope = s.envelope
	}
	if flags&noteHeader != 0 {
		e.Header = s.header
	}
	e.Redelivered = flags&noteRedelivered != 0
	return !s.notes.Failed()
}
