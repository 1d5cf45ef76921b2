package store

import (
	"encoding/binary"
	"slices"

	"amqpd/internal/plumbing/varint"
)

// Packed is a list of entries in memory, in the encoding of the log. An entry usually takes three or four bytes.
type Packed []byte

// Pack encodes entries, which must be in the order of their sequence numbers.
func Pack(entries []Entry) Packed {
	var w entryWriter
	p := binary.AppendUvarint(make([]byte, 0, 4*len(entries)+32), uint64(len(entries)))
	for i := range entries {
		p = w.append(p, &entries[i])
	}
	return slices.Clone(p)
}

// Unpack appends the entries to a list.
func (p Packed) Unpack(list []Entry) []Entry {
	if len(p) == 0 {
		return list
	}
	r := entryReader{Reader: varint.NewReader(p)}
	r.left = r.Count(2)
	list = slices.Grow(list, r.left)
	for r.next() {
		list = append(list, r.last)
	}
	return list
}
