package relaywire

import (
	"slices"
	"sort"

	"amqpd/store"
)

// CopyMark is set in the sequence number of a delivery to a browser. No entry has such a number, so a node that takes the
// delivery for one with automatic acknowledgement settles nothing.
const CopyMark = 1 << 63

// browsedMax limits the ranges of a Browsed, to 64 KiB.
const browsedMax = 4096

// Browsed is a browser's position: the messages that it has had. One number would not do, because of priorities and requeues.
type Browsed struct {
	Ranges  []store.Range // ascending and disjoint
	Unknown bool          // there were too many ranges, or a delivery had no number
}

// Add records a delivery by its number with CopyMark.
func (b *Browsed) Add(marked uint64) {
	if b.Unknown || marked&CopyMark == 0 || len(b.Ranges) > browsedMax {
		*b = Browsed{Unknown: true}
		return
	}
	seq := marked &^ CopyMark
	i := b.search(seq)
	switch {
	case b.Has(seq):
		return
	case i > 0 && b.Ranges[i-1].To+1 == seq:
		i--
		b.Ranges[i].To = seq
	default:
		b.Ranges = slices.Insert(b.Ranges, i, store.Range{From: seq, To: seq})
	}
	if i+1 < len(b.Ranges) && b.Ranges[i+1].From == seq+1 {
		b.Ranges[i].To = b.Ranges[i+1].To
		b.Ranges = slices.Delete(b.Ranges, i+1, i+2)
	}
}

// Has implements queue.SeqSet.
func (b *Browsed) Has(seq uint64) bool {
	i := b.search(seq)
	return i < len(b.Ranges) && b.Ranges[i].From <= seq
}

// search returns the index of the first range that does not end before seq.
func (b *Browsed) search(seq uint64) int {
	return sort.Search(len(b.Ranges), func(i int) bool { return b.Ranges[i].To >= seq })
}
