package queue

import (
	"encoding/binary"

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

// rest returns the value of the last column.
func (e *entry) rest() int64 { return int64(e.deliveries)<<16 | int64(e.flags)<<8 | int64(e.level) }

// pack encodes the entries in live. It returns nil if that would save too little.
func pack(s *slots, live uint64) packed {
	const head = columns * binary.MaxVarintLen64
	var buffer [head + packedMax + columns*binary.MaxVarintLen64]byte
	var masks [columns]uint64
	var end, gap uint64 // of the previous body, and from there to the next message; a negative gap wraps around
	var size, expiry, rest int64
	p := buffer[head:head]
	for left, bit := live, uint64(1); left != 0; left, bit = left&(left-1), bit<<1 {
		e := &s[lowest(left)&slotMask]
		diffs := [columns]int64{int64(uint64(e.pos) - end - gap), int64(e.size) - size, e.expiry - expiry, e.rest() - rest}
		if diffs[0]|diffs[1]|diffs[2]|diffs[3] != 0 {
			for i := range diffs {
				if diffs[i] != 0 {
					masks[i] |= bit
					p = binary.AppendVarint(p, diffs[i])
				}
			}
			if len(p) > packedMax {
				return nil
			}
			if size, expiry, rest = int64(e.size), e.expiry, e.rest(); bit != 1 { // the first entry has no predecessor
				gap = uint64(e.pos) - end
			}
		}
		end = uint64(e.pos) + uint64(size)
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
	differs := masks[0] | masks[1] | masks[2] | masks[3]
	var end, gap uint64
	var size, expiry, rest int64
	for left, bit := live, uint64(1); left != 0; left, bit = left&(left-1), bit<<1 {
		pos := end + gap
		if differs&bit != 0 {
			var diffs [columns]int64
			for i := range diffs {
				if masks[i]&bit != 0 {
					d, n := binary.Varint(p)
					diffs[i], p = d, p[n:]
				}
			}
			pos, size, expiry, rest = pos+uint64(diffs[0]), size+diffs[1], expiry+diffs[2], rest+diffs[3]
			if bit != 1 {
				gap = pos - end
			}
		}
		end = pos + uint64(size)
		e := &s[lowest(left)&slotMask]
		e.pos, e.size, e.expiry = store.Pos(pos), uint32(size), expiry
		e.deliveries, e.flags, e.level = uint16(rest>>16), entryFlags(rest>>8), uint8(rest)
	}
	if len(p) != 0 {
		panic("BUG: queue: a packed chunk does not match its live bitmap")
	}
}
