package mqtt

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf8"
)

// Packet types, as the high four bits of the first byte.
const (
	typeConnect byte = (iota + 1) << 4
	typeConnack
	typePublish
	typePuback
	typePubrec
	typePubrel
	typePubcomp
	typeSubscribe
	typeSuback
	typeUnsubscribe
	typeUnsuback
	typePingreq
	typePingresp
	typeDisconnect

	typeMask byte = 0xF0
)

// Flags in the first byte.
const (
	flagRetain byte = 1
	flagDup    byte = 8
	// flagsFixed is what PUBREL, SUBSCRIBE and UNSUBSCRIBE must have.
	flagsFixed byte = 2
)

// Protocol levels in CONNECT.
const (
	version31  = 3
	version311 = 4
	version5   = 5
)

const (
	maxVarint = 1<<28 - 1
	maxString = 1<<16 - 1 // bytes
)

// packetSize returns the sizes of the fixed header and of the whole packet at the front of b. Both are 0 if
// the header is incomplete.
func packetSize(b []byte) (head, size int, err error) {
	for i := 1; i < len(b); i++ {
		size |= int(b[i]&0x7F) << (7 * (i - 1))
		if b[i] < 0x80 {
			return i + 1, i + 1 + size, nil
		}
		if i == 4 {
			return 0, 0, malformed("the remaining length has more than four bytes")
		}
	}
	return 0, 0, nil
}

// reader reads the fields of a packet in place. After the first error it returns zero values.
type reader struct {
	b   []byte
	err error
}

func (r *reader) fail(err error) {
	if r.b = nil; r.err == nil {
		r.err = err
	}
}

func (r *reader) take(n int) []byte {
	if n > len(r.b) {
		r.fail(malformed("the packet ends inside a field"))
		return nil
	}
	field := r.b[:n:n]
	r.b = r.b[n:]
	return field
}

func (r *reader) byte() byte {
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uint16() uint16 {
	if b := r.take(2); b != nil {
		return binary.BigEndian.Uint16(b)
	}
	return 0
}

func (r *reader) uint32() uint32 { return uint32(r.uint16())<<16 | uint32(r.uint16()) }

func (r *reader) uint64() uint64 { return uint64(r.uint32())<<32 | uint64(r.uint32()) }

func (r *reader) varint() (n int) {
	for shift := 0; shift < 28; shift += 7 {
		b := r.byte()
		if n |= int(b&0x7F) << shift; b < 0x80 {
			return n
		}
	}
	r.fail(malformed("a variable byte integer has more than four bytes"))
	return 0
}

// binary reads data with a length. The result is not nil if it is empty.
func (r *reader) binary() []byte { return r.take(int(r.uint16())) }

// text is like binary for a UTF-8 string.
func (r *reader) text() []byte {
	s := r.binary()
	if !validText(s) {
		r.fail(malformed("a string is not UTF-8, or contains U+0000"))
		return nil
	}
	return s
}

func (r *reader) packetID() uint16 {
	id := r.uint16()
	if id == 0 {
		r.fail(violation("the packet identifier is 0"))
	}
	return id
}

// end returns the first error, which includes unread bytes.
func (r *reader) end() error {
	if len(r.b) > 0 {
		r.fail(malformed("the packet is longer than its fields"))
	}
	return r.err
}

func validText(s []byte) bool {
	return len(s) <= maxString && bytes.IndexByte(s, 0) < 0 && utf8.Valid(s)
}

func appendBinary[S string | []byte](b []byte, s S) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}

// setLength turns the placeholder b[at] into the length of what follows it, plus more bytes that the caller
// will append.
func setLength(b []byte, at, more int) []byte {
	n := len(b) - at - 1 + more
	if n < 0x80 {
		b[at] = byte(n)
		return b
	}
	var length [binary.MaxVarintLen64]byte
	return slices.Replace(b, at, at+1, binary.AppendUvarint(length[:0], uint64(n))...)
}

// appendAck appends a PUBACK, PUBREC, PUBREL or PUBCOMP. Only version 5 has a reason.
func (c *conn) appendAck(b []byte, first byte, id uint16, why reason) []byte {
	if why == success || c.version < version5 {
		return append(b, first, 2, byte(id>>8), byte(id))
	}
	return append(b, first, 3, byte(id>>8), byte(id), byte(why))
}

// packets is encoded output of the codec's own.
type packets []byte

func (p packets) Append(b []byte, _ uint16) []byte { return append(b, p...) }
