package store

import (
	"encoding/binary"

	"amqpd/internal/plumbing/varint"
)

// Entry is one durable message in a queue, or a note. A note has no message, and its Pos is 0. It records
// something that happened to a message or a key later, because entries never change.
type Entry struct {
	Seq        uint64 // sequence number; increases over the lifetime of the queue
	Pos        Pos    // position of the payload
	Expiry     int64  // expiry time in Unix milliseconds; 0 means never
	Size       uint32 // body size in bytes, for the queue's accounting
	Deliveries uint16 // number of deliveries before this entry was written
	Priority   uint8
	Flags      uint8 // FlagRedelivered and caller-defined bits

	// The details, which the store keeps without interpreting them. Most entries have none.
	Due   int64  // Unix milliseconds before which the message is not delivered; 0 means none
	Group uint64 // hash of the message's group; 0 means none
	About uint64 // in a note: the sequence number of its message; 0 means none
	Key   Key    // the zero value means none
}

// Key is the hash of the name by which a queue recognises a message.
type Key [16]byte

// Note reports whether e is a note.
func (e *Entry) Note() bool { return e.Pos == 0 }

// HasDetails reports whether e has a due time, a group, a key or an About. A note always has.
func (e *Entry) HasDetails() bool {
	return uint64(e.Due)|e.Group|e.About|binary.LittleEndian.Uint64(e.Key[:])|binary.LittleEndian.Uint64(e.Key[8:]) != 0
}

// FlagRedelivered is set in Entry.Flags if the entry may have been delivered before.
const FlagRedelivered = 1

// Range is an inclusive range of sequence numbers.
type Range struct{ From, To uint64 }

// In enqueue records and index runs, each entry is delta-encoded against the previous one. The first
// entry of a record or block is encoded against a zero Entry.
//
//	+------+-------------+---------------+--------+-----------+--------------+----------+-------+
//	| bits | seq         | position      | size   | expiry    | deliveries   | priority | flags |
//	| u8   | varint diff | zigzag diff   | varint | zigzag    | varint       | u8       | u8    |
//	+------+-------------+---------------+--------+-----------+--------------+----------+-------+
//	       | entryNotNext|               |entrySize|entryExpiry|        entryExtra              |
//
// An optional field is present if its bit is set. By default seq is the previous seq plus one, size
// and expiry are unchanged, and the last three fields are zero. In a steady stream an entry takes
// three or four bytes.
//
// From format 4 on, an entry with entryDetails has a second byte of bits after the first, and up to
// four more fields at its end:
//
//	+-------------+-------------+--------------------+-----------+
//	| due         | group       | about              | key       |
//	| zigzag diff | u64         | varint, seq - about| 16 bytes  |
//	+-------------+-------------+--------------------+-----------+
//	| detailDue   | detailGroup | detailAbout        | detailKey |
//
// These are zero by default, and due is encoded against the last one that was not. With detailNote, position
// and size are zero and absent, and the next entry is encoded against the ones before.
const (
	entryNotNext = 1 << iota // a seq delta is present
	entrySize                // size is present
	entryExpiry              // an expiry delta is present
	entryExtra               // deliveries, priority and flags are present
	entryDetails             // the second byte of bits is present
	entryBits                // this bit and all higher bits are zero
)

const (
	detailNote = 1 << iota
	detailDue
	detailGroup
	detailAbout
	detailKey
	detailBits // this bit and all higher bits are zero
)

// entryWriter encodes the entries of one record or block. Its fields are what the next entry is encoded
// against.
type entryWriter struct {
	seq         uint64
	pos         Pos
	expiry, due int64
	size        uint32
}

// append appends the encoding of e to p.
func (w *entryWriter) append(p []byte, e *Entry) []byte {
	at := len(p)
	p = append(p, 0)
	bits, details := byte(0), byte(0)
	if e.HasDetails() {
		bits, details = entryDetails, detailsOf(e)
		p = append(p, details)
	}
	if e.Seq != w.seq+1 {
		bits |= entryNotNext
		p = binary.AppendUvarint(p, e.Seq-w.seq)
	}
	w.seq = e.Seq
	if details&detailNote == 0 {
		p = binary.AppendVarint(p, int64(e.Pos-w.pos))
		w.pos = e.Pos
		if e.Size != w.size {
			bits |= entrySize
			p = binary.AppendUvarint(p, uint64(e.Size))
			w.size = e.Size
		}
	}
	if e.Expiry != w.expiry {
		bits |= entryExpiry
		p = binary.AppendVarint(p, e.Expiry-w.expiry)
		w.expiry = e.Expiry
	}
	if e.Deliveries != 0 || e.Priority != 0 || e.Flags != 0 {
		bits |= entryExtra
		p = binary.AppendUvarint(p, uint64(e.Deliveries))
		p = append(p, e.Priority, e.Flags)
	}
	p[at] = bits
	if details != 0 {
		p = w.appendDetails(p, details, e)
	}
	return p
}

// detailsOf returns the second byte of bits for e.
func detailsOf(e *Entry) (details byte) {
	if e.Note() && e.Size == 0 {
		details |= detailNote
	}
	if e.Due != 0 {
		details |= detailDue
	}
	if e.Group != 0 {
		details |= detailGroup
	}
	if e.About != 0 {
		details |= detailAbout
	}
	if e.Key != (Key{}) {
		details |= detailKey
	}
	return details
}

func (w *entryWriter) appendDetails(p []byte, details byte, e *Entry) []byte {
	if details&detailDue != 0 {
		p = binary.AppendVarint(p, e.Due-w.due)
		w.due = e.Due
	}
	if details&detailGroup != 0 {
		p = binary.LittleEndian.AppendUint64(p, e.Group)
	}
	if details&detailAbout != 0 {
		p = binary.AppendUvarint(p, e.Seq-e.About)
	}
	if details&detailKey != 0 {
		p = append(p, e.Key[:]...)
	}
	return p
}

// appendEnqueue appends the payload of an enqueue record.
func appendEnqueue(p []byte, queue uint64, entries []Entry) []byte {
	p = binary.AppendUvarint(p, queue)
	p = binary.AppendUvarint(p, uint64(len(entries)))
	var w entryWriter
	for i := range entries {
		p = w.append(p, &entries[i])
	}
	return p
}

// entryReader iterates over the entries of a record or block.
type entryReader struct {
	varint.Reader
	left int
	last Entry // the entry most recently read by next

	// What the next entry is encoded against, besides last's Seq and Expiry.
	pos  Pos
	due  int64
	size uint32

	detailed bool // some entry so far had details
}

// next reads the next entry into last and reports whether there was one.
func (r *entryReader) next() bool {
	if r.left == 0 || r.Failed() {
		return false
	}
	r.left--
	e := &r.last
	e.Deliveries, e.Priority, e.Flags = 0, 0, 0
	if r.detailed {
		e.Size, e.Due, e.Group, e.About, e.Key = r.size, 0, 0, 0, Key{}
	}
	if p := r.Rest(); len(p) >= 3 && p[0] == 0 && p[1]&p[2] < 0x80 { // the usual entry is only a short distance
		distance, size := uint64(p[1]), 2
		if distance >= 0x80 {
			distance, size = distance&0x7f|uint64(p[2])<<7, 3
		}
		r.pos += Pos(distance>>1 ^ -(distance & 1))
		e.Seq, e.Pos = e.Seq+1, r.pos
		r.Skip(size)
		return true
	}
	r.readFields(e)
	return !r.Failed()
}

// readFields reads any entry into e, which holds the defaults.
func (r *entryReader) readFields(e *Entry) {
	bits, details := r.Uint8(), byte(0)
	if bits&entryDetails != 0 {
		details, r.detailed = r.Uint8(), true
	}
	if bits >= entryBits || details >= detailBits {
		r.Fail()
	}
	if bits&entryNotNext != 0 {
		e.Seq += r.Uvarint()
	} else {
		e.Seq++
	}
	if e.Pos, e.Size = 0, 0; details&detailNote == 0 {
		r.pos += Pos(r.Varint())
		if bits&entrySize != 0 {
			r.size = uint32(r.Uvarint())
		}
		e.Pos, e.Size = r.pos, r.size
	}
	if bits&entryExpiry != 0 {
		e.Expiry += r.Varint()
	}
	if bits&entryExtra != 0 {
		e.Deliveries = uint16(r.Uvarint())
		e.Priority, e.Flags = r.Uint8(), r.Uint8()
	}
	if details&detailDue != 0 {
		r.due += r.Varint()
		e.Due = r.due
	}
	if details&detailGroup != 0 {
		e.Group = r.Uint64()
	}
	if details&detailAbout != 0 {
		e.About = e.Seq - r.Uvarint()
	}
	if details&detailKey != 0 {
		copy(e.Key[:], r.Bytes(uint64(len(e.Key))))
	}
}

// readEntries calls f with each of the n entries that make up the rest of d. The argument of f is
// reused.
func readEntries(d varint.Reader, n int, f func(*Entry)) error {
	r := entryReader{Reader: d, left: n}
	for r.next() {
		f(&r.last)
	}
	return payloadError(&r.Reader)
}
