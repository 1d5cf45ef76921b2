// Package seqset implements sets of the sequence numbers of a queue's entries, as bitmaps of 64 numbers each. A queue
// stores its entries in chunks of the same size, so comparing a backlog with a set costs one operation for each chunk.
package seqset

import (
	"cmp"
	"encoding/binary"
	"errors"
	"iter"
	"math"
	"math/bits"
	"slices"

	"amqpd/internal/plumbing/varint"
)

const (
	wordBits = 6
	slotMask = 1<<wordBits - 1
)

// Word has the numbers from Index*64 to Index*64+63.
type Word struct{ Index, Bits uint64 }

// Set has words in ascending order, of which none is empty. The zero value is the empty set. Only Add and AddWord change a
// set, so the results of the other methods may be shared.
type Set []Word

func (s Set) find(index uint64) (int, bool) {
	return slices.BinarySearchFunc(s, index, func(w Word, index uint64) int { return cmp.Compare(w.Index, index) })
}

// Word returns the bitmap of the word with an index.
func (s Set) Word(index uint64) uint64 {
	if i, found := s.find(index); found {
		return s[i].Bits
	}
	return 0
}

// Has reports whether the set has a number.
func (s Set) Has(n uint64) bool { return s.Word(n>>wordBits)>>(n&slotMask)&1 != 0 }

// Add adds a number. That is fastest in ascending order.
func (s *Set) Add(n uint64) { s.AddWord(n>>wordBits, 1<<(n&slotMask)) }

// AddWord adds the numbers in the bitmap of a word.
func (s *Set) AddWord(index, bitmap uint64) {
	if bitmap == 0 {
		return
	}
	if n := len(*s); n == 0 || (*s)[n-1].Index < index {
		*s = append(*s, Word{index, bitmap})
		return
	}
	i, found := s.find(index)
	if found {
		(*s)[i].Bits |= bitmap
	} else {
		*s = slices.Insert(*s, i, Word{index, bitmap})
	}
}

// Len returns the number of numbers.
func (s Set) Len() (n int64) {
	for _, w := range s {
		n += int64(bits.OnesCount64(w.Bits))
	}
	return n
}

// Last returns the highest number, or 0 for the empty set.
func (s Set) Last() uint64 {
	if len(s) == 0 {
		return 0
	}
	w := s[len(s)-1]
	return w.Index<<wordBits | uint64(bits.Len64(w.Bits)-1)
}

// All yields the numbers in ascending order.
func (s Set) All() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, w := range s {
			for left := w.Bits; left != 0; left &= left - 1 {
				if !yield(w.Index<<wordBits | uint64(bits.TrailingZeros64(left))) {
					return
				}
			}
		}
	}
}

// Below returns the numbers that are lower than limit, which must be a multiple of 64.
func (s Set) Below(limit uint64) Set {
	i, _ := s.find(limit >> wordBits)
	return s[:i:i]
}

// Minus returns the numbers that other lacks.
func (s Set) Minus(other Set) Set {
	if len(s) == 0 || len(other) == 0 || other[0].Index > s[len(s)-1].Index || s[0].Index > other[len(other)-1].Index {
		return slices.Clip(s)
	}
	var rest Set
	for _, w := range s {
		rest.AddWord(w.Index, w.Bits&^other.Word(w.Index))
	}
	return rest
}

// Union returns the numbers of both sets.
func (s Set) Union(other Set) Set {
	all := make(Set, 0, len(s)+len(other))
	for len(s) > 0 || len(other) > 0 {
		lower := &s
		if len(s) == 0 || (len(other) > 0 && other[0].Index < s[0].Index) {
			lower = &other
		}
		all.AddWord((*lower)[0].Index, (*lower)[0].Bits)
		*lower = (*lower)[1:]
	}
	return all
}

// Pack encodes the set as runs of equal words. A run has the distance from the end of the previous run, its number of
// words, and the complement of their bitmap, each as a uvarint. So a backlog without gaps takes about 30 bytes.
func (s Set) Pack() (packed []byte) {
	next := uint64(0)
	for len(s) > 0 {
		n := 1
		for n < len(s) && s[n] == (Word{s[0].Index + uint64(n), s[0].Bits}) {
			n++
		}
		packed = binary.AppendUvarint(packed, s[0].Index-next)
		packed = binary.AppendUvarint(packed, uint64(n))
		packed = binary.AppendUvarint(packed, ^s[0].Bits)
		next, s = s[0].Index+uint64(n), s[n:]
	}
	return packed
}

var (
	errMalformed = errors.New("a set of entry numbers is malformed")
	errTooLarge  = errors.New("a set of entry numbers is too large")
)

// Unpack decodes the result of Pack. A few bytes can stand for any number of words, so it fails for more than maxWords.
func Unpack(packed []byte, maxWords int) (Set, error) {
	const indexes = math.MaxUint64>>wordBits + 1
	var s Set
	next := uint64(0)
	for r := varint.NewReader(packed); r.Len() > 0; {
		distance, n, bitmap := r.AtMost(indexes), r.AtMost(indexes), ^r.Uvarint()
		if r.Failed() || n == 0 || bitmap == 0 || next+distance+n > indexes {
			return nil, errMalformed
		}
		if n > uint64(maxWords-len(s)) {
			return nil, errTooLarge
		}
		for i := range n {
			s = append(s, Word{next + distance + i, bitmap})
		}
		next += distance + n
	}
	return s, nil
}
