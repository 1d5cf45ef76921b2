package queue

import (
	"encoding/binary"
	"math/bits"

	"amqpd/store"
)

// packed is a chunk in which each live entry is stored as its difference from a prediction based
// on the previous entry. In a steadily filled queue most differences are zero, because each
// message directly follows the previous one in the store and has the same attributes.
//
//	+------------+----------------+----------------+-----+
//	| 4 masks    | entry 0        | entry 1        | ... |   varints
//	+------------+----------------+----------------+-----+
//	  one mask per column: bit n is set if live entry n differs in that
//	  column; an entry is its non-zero differences, zigzag-encoded
//
//	column    prediction
//	position  end of the previous body, plus the previous gap
//	size      as in the previous entry
//	expiry    as in the previous entry
//	rest      as in the previous entry: deliveries<<16 | flags<<8 | level
//
// The live and ready bitmaps stay in the chunk.
type packed []byte

const (
	columns = 4
	// packedMax is half the size of a slot array. A chunk whose packed form would be larger stays
	// unpacked.
	packedMax = slotsPerChunk * 12
)

// predictor predicts the next entry from the previous ones.
type predictor struct {
	n    int // entries so far
	pos  uint64
	gap  uint64 // from the end of one body to the next message; wraps around if negative
	rest [columns - 1]int64
}

// position returns the predicted store position of the next message.
func (o *predictor) position() uint64 { return o.pos + uint64(o.rest[0]) + o.gap }

// update records an entry. rest holds its size, expiry and rest columns.
func (o *predictor) update(pos uint64, rest *[columns - 1]int64) {
	if o.n > 0 { // the first entry has no predecessor
		o.gap = pos - o.pos - uint64(o.rest[0])
	}
	o.n++
	o.pos = pos
	o.rest[0], o.rest[1], o.rest[2] = rest[0], rest[1], rest[2] // a wider copy would stall on the stores that wrote these values
}

// pack encodes the entries in live. It returns nil if that would save too little.
func pack(s *slots, live uint64) packed {
	var buffer [columns*binary.MaxVarintLen64 + 2*packedMax]byte
	var masks [columns]uint64
	var o predictor
	const head = columns * binary.MaxVarintLen64
	p := buffer[head:head]
	for left := live; left != 0; left &= left - 1 {
		if len(p) > packedMax {
			return nil
		}
		e := &s[lowest(left)&slotMask]
		bit := uint64(1) << o.n
		if d := int64(uint64(e.pos) - o.position()); d != 0 {
			masks[0] |= bit
			p = binary.AppendVarint(p, d)
		}
		rest := [...]int64{int64(e.size), e.expiry, int64(e.deliveries)<<16 | int64(e.flags)<<8 | int64(e.level)}
		for i := range rest {
			if d := rest[i] - o.rest[i]; d != 0 {
				masks[i+1] |= bit
				p = binary.AppendVarint(p, d)
			}
		}
		o.update(uint64(e.pos), &rest)
	}
	h := buffer[:0]
	for _, m := range masks {
		h = binary.AppendUvarint(h, m)
	}
	if len(h)+len(p) > packedMax {
		return nil
	}
	all := make(packed, len(h)+len(p))
	copy(all[copy(all, h):], p)
	return all
}

// unpack decodes the entries into s. live must be the bitmap that was passed to pack.
func (p packed) unpack(s *slots, live uint64) {
	var masks [columns]uint64
	for i := range masks {
		v, n := binary.Uvarint(p)
		masks[i], p = v, p[n:]
	}
	var o predictor
	for left := live; left != 0; left &= left - 1 {
		pos, rest := o.position(), o.rest
		if masks[0]>>o.n&1 != 0 {
			d, n := binary.Varint(p)
			pos, p = pos+uint64(d), p[n:]
		}
		for i := range rest {
			if masks[i+1]>>o.n&1 != 0 {
				d, n := binary.Varint(p)
				rest[i], p = rest[i]+d, p[n:]
			}
		}
		o.update(pos, &rest)
		s[lowest(left)&slotMask] = entry{
			pos: store.Pos(pos), size: uint32(rest[0]), expiry: rest[1],
			deliveries: uint16(rest[2] >> 16), flags: entryFlags(rest[2] >> 8), level: uint8(rest[2]),
		}
	}
	if len(p) != 0 || o.n != bits.OnesCount64(live) {
		panic("BUG: queue: a packed chunk does not match its live bitmap")
	}
}
