package varint

import (
	"encoding/binary"
	"math"
)

// Reader reads values from possibly damaged bytes. After the first failure, nothing is left and every read
// returns zero, so callers check for errors once at the end.
type Reader struct {
	p   []byte
	bad bool
}

// NewReader returns a reader of p. It is a value, so that it can be a field and needs no allocation.
func NewReader(p []byte) Reader { return Reader{p: p} }

// Fail marks the input as invalid.
func (r *Reader) Fail() { r.p, r.bad = nil, true }

// FailIf calls Fail if the caller has found a value invalid.
func (r *Reader) FailIf(invalid bool) {
	if invalid {
		r.Fail()
	}
}

// Failed reports whether a read has failed or Fail was called.
func (r *Reader) Failed() bool { return r.bad }

// Len returns the number of unread bytes.
func (r *Reader) Len() int { return len(r.p) }

// Rest returns the unread bytes without consuming them.
func (r *Reader) Rest() []byte { return r.p }

// Skip consumes n bytes that the caller has seen in Rest.
func (r *Reader) Skip(n int) { r.p = r.p[n:] }

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	if len(r.p) > 0 && r.p[0] < 0x80 { // most numbers are small
		v := uint64(r.p[0])
		r.p = r.p[1:]
		return v
	}
	if len(r.p) > 1 && r.p[1] < 0x80 { // the distance between two messages usually fits in two bytes
		v := uint64(r.p[0]&0x7f) | uint64(r.p[1])<<7
		r.p = r.p[2:]
		return v
	}
	v, n := binary.Uvarint(r.p)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.p = r.p[n:]
	return v
}

// AtMost reads an unsigned varint that must not exceed most.
func (r *Reader) AtMost(most uint64) uint64 {
	v := r.Uvarint()
	if v > most {
		r.Fail()
		return 0
	}
	return v
}

// Int63 reads an unsigned varint that must fit an int64, such as a time or a size.
func (r *Reader) Int63() int64 { return int64(r.AtMost(math.MaxInt64)) }

// Varint reads a zigzag varint.
func (r *Reader) Varint() int64 {
	v := r.Uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

// Count reads an element count. Each element takes at least least bytes, which keeps a damaged count
// from causing an allocation larger than the input could fill.
func (r *Reader) Count(least int) int {
	n := r.Uvarint()
	if n > uint64(len(r.p)/least) {
		r.Fail()
		return 0
	}
	return int(n)
}

// Bytes reads n bytes. The result aliases the input.
func (r *Reader) Bytes(n uint64) []byte {
	if n > uint64(len(r.p)) {
		r.Fail()
		return nil
	}
	b := r.p[:n:n]
	r.p = r.p[n:]
	return b
}

// Prefixed reads a length and that many bytes. The result aliases the input.
func (r *Reader) Prefixed() []byte { return r.Bytes(r.Uvarint()) }

// Uint8 reads one byte.
func (r *Reader) Uint8() byte {
	if b := r.Bytes(1); b != nil {
		return b[0]
	}
	return 0
}

// Uint32 reads four bytes in little-endian order.
func (r *Reader) Uint32() uint32 {
	if b := r.Bytes(4); b != nil {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

// Uint64 reads eight bytes in little-endian order.
func (r *Reader) Uint64() uint64 {
	if b := r.Bytes(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// Done reports whether all of the input has been read without a failure.
func (r *Reader) Done() bool { return !r.bad && len(r.p) == 0 }
