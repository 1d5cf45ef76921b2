package store

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"amqpd/internal/plumbing/varint"
)

// settledSet is the set of a queue's settled sequence numbers: all numbers below floor, plus those in
// blocks. A queue that is consumed in order needs no blocks. Otherwise the set needs at most one bit
// per number between the oldest live entry and the last entry settled out of order.
type settledSet struct {
	floor  uint64         // the lowest number that is not in the set
	blocks []settledBlock // sorted and disjoint; none is entirely below floor
}

const (
	blockBits = 1024
	// seqMax is greater than every sequence number, so that arithmetic on them cannot overflow.
	seqMax = 1 << 62
)

// settledBlock covers the numbers from base*blockBits to (base+count)*blockBits - 1.
type settledBlock struct {
	base  uint64
	count uint64       // 1 if bits is not nil
	bits  *settledBits // the numbers that are in the set; nil means all
}

type settledBits [blockBits / 64]uint64

// has reports whether seq is in the set.
func (s *settledSet) has(seq uint64) bool {
	if seq < s.floor {
		return true
	}
	base := seq / blockBits
	i := s.find(base)
	if i == len(s.blocks) || s.blocks[i].base > base {
		return false
	}
	b := s.blocks[i].bits
	return b == nil || b[seq%blockBits/64]>>(seq%64)&1 != 0
}

// find returns the index of the first block that ends after base.
func (s *settledSet) find(base uint64) int {
	lo, hi := 0, len(s.blocks)
	if hi > 0 { // fast path: usually the last block
		if b := &s.blocks[hi-1]; b.base+b.count <= base {
			return hi
		} else if b.base <= base {
			return hi - 1
		}
	}
	for lo < hi {
		mid := (lo + hi) / 2
		if b := &s.blocks[mid]; b.base+b.count <= base {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// add adds the inclusive range [from, to] to the set. to must be below seqMax.
func (s *settledSet) add(from, to uint64) {
	switch {
	case to < s.floor:
	case from <= s.floor:
		s.floor = to + 1
		s.advanceFloor()
	default:
		s.mark(from, to)
	}
}

// advanceFloor moves the floor past the settled numbers directly above it.
func (s *settledSet) advanceFloor() {
	n := 0
	for ; n < len(s.blocks); n++ {
		b := &s.blocks[n]
		start, end := b.base*blockBits, (b.base+b.count)*blockBits
		if end <= s.floor {
			continue
		}
		if start > s.floor {
			break
		}
		if b.bits == nil {
			s.floor = end
			continue
		}
		s.floor = start + b.bits.firstClear(s.floor-start)
		if s.floor < end && b.bits.any(s.floor-start) {
			break
		}
	}
	if n == 0 {
		return
	}
	if s.blocks = slices.Delete(s.blocks, 0, n); len(s.blocks) == 0 {
		s.blocks = nil
	}
}

// firstClear returns the first clear bit at or after i, or blockBits if there is none.
func (b *settledBits) firstClear(i uint64) uint64 {
	for i < blockBits {
		if free := ^b[i/64] >> (i % 64); free != 0 {
			return i + uint64(bits.TrailingZeros64(free))
		}
		i = i/64*64 + 64
	}
	return blockBits
}

// any reports whether any bit at or after i is set.
func (b *settledBits) any(i uint64) bool {
	if b[i/64]>>(i%64) != 0 {
		return true
	}
	for _, w := range b[i/64+1:] {
		if w != 0 {
			return true
		}
	}
	return false
}

// mark adds the range [from, to], which lies above the floor, to the blocks.
func (s *settledSet) mark(from, to uint64) {
	first, last := from/blockBits, to/blockBits
	if first == last {
		s.markBits(first, from%blockBits, to%blockBits)
		return
	}
	if from%blockBits != 0 {
		s.markBits(first, from%blockBits, blockBits-1)
		first++
	}
	if to%blockBits != blockBits-1 {
		s.markBits(last, 0, to%blockBits)
		last--
	}
	if first <= last {
		s.markWhole(first, last-first+1)
	}
}

// markBits sets bits lo to hi of block base.
func (s *settledSet) markBits(base, lo, hi uint64) {
	i := s.find(base)
	if i == len(s.blocks) || s.blocks[i].base > base {
		s.blocks = slices.Insert(s.blocks, i, settledBlock{base: base, count: 1, bits: new(settledBits)})
	}
	b := s.blocks[i].bits
	if b == nil {
		return
	}
	for w := lo / 64; w <= hi/64; w++ {
		mask := ^uint64(0)
		if w == lo/64 {
			mask &= ^uint64(0) << (lo % 64)
		}
		if w == hi/64 {
			mask &= ^uint64(0) >> (63 - hi%64)
		}
		b[w] |= mask
	}
	if b.firstClear(0) == blockBits {
		s.markWhole(base, 1)
	}
}

// markWhole adds count full blocks starting at base, and merges them with full neighbours.
func (s *settledSet) markWhole(base, count uint64) {
	end := base + count
	i := s.find(base)
	if i > 0 && s.blocks[i-1].bits == nil && s.blocks[i-1].base+s.blocks[i-1].count == base {
		i--
	}
	j := i
	for ; j < len(s.blocks) && s.blocks[j].base <= end; j++ {
		b := &s.blocks[j]
		if b.bits == nil {
			base = min(base, b.base)
			end = max(end, b.base+b.count)
		} else if b.base == end {
			break
		}
	}
	s.blocks = slices.Replace(s.blocks, i, j, settledBlock{base: base, count: end - base})
}

// append encodes the set: floor varint, count varint, count × { base - previous end varint, count
// varint }. A block with count 0 is followed by its bitmap, as 16 words.

func (s *settledSet) append(p []byte) []byte {
	p = binary.AppendUvarint(p, s.floor)
	p = binary.AppendUvarint(p, uint64(len(s.blocks)))
	end := uint64(0)
	for _, b := range s.blocks {
		p = binary.AppendUvarint(p, b.base-end)
		end = b.base + b.count
		if b.bits == nil {
			p = binary.AppendUvarint(p, b.count)
			continue
		}
		p = append(p, 0)
		for _, w := range b.bits {
			p = binary.LittleEndian.AppendUint64(p, w)
		}
	}
	return p
}

// readSettled decodes the output of settledSet.append.
func readSettled(d *varint.Reader) settledSet {
	s := settledSet{floor: d.Uvarint()}
	n := d.Count(2)
	if n > 0 {
		s.blocks = make([]settledBlock, 0, n)
	}
	end := uint64(0)
	for ; n > 0 && !d.Failed(); n-- {
		b := settledBlock{base: end + d.Uvarint(), count: d.Uvarint()}
		if b.count == 0 {
			b.count, b.bits = 1, new(settledBits)
			for w := range b.bits {
				b.bits[w] = d.Uint64()
			}
		}
		if b.base < end || b.base+b.count < b.base || b.base+b.count > seqMax/blockBits {
			d.Fail()
		}
		end = b.base + b.count
		s.blocks = append(s.blocks, b)
	}
	return s
}

// verify checks the set's invariants.
func (s *settledSet) verify() bool {
	end := s.floor / blockBits
	for _, b := range s.blocks {
		if b.base < end || b.count == 0 || b.bits != nil && b.count != 1 {
			return false
		}
		end = b.base + b.count
	}
	return true
}
