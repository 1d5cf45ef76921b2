package seqrange

import (
	"cmp"
	"slices"

	"amqpd/store"
)

// Merge sorts disjoint ranges and merges adjacent ones.
func Merge(rs []store.Range) []store.Range {
	if len(rs) < 2 {
		return rs
	}
	slices.SortFunc(rs, func(a, b store.Range) int { return cmp.Compare(a.From, b.From) })
	out := rs[:1]
	for _, r := range rs[1:] {
		if last := &out[len(out)-1]; last.To+1 == r.From {
			last.To = r.To
		} else {
			out = append(out, r)
		}
	}
	return out
}

// Append appends seq to rs, extending the last range if it is adjacent.
func Append(rs []store.Range, seq uint64) []store.Range {
	if n := len(rs); n > 0 && rs[n-1].To+1 == seq {
		rs[n-1].To = seq
		return rs
	}
	return append(rs, store.Range{From: seq, To: seq})
}

// Count returns how many numbers some disjoint ranges have.
func Count(rs []store.Range) (n int) {
	for _, r := range rs {
		n += int(r.To - r.From + 1)
	}
	return n
}
