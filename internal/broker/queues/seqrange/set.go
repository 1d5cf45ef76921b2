package seqrange

import (
	"cmp"
	"slices"

	"amqpd/store"
)

// Set is a set of numbers from 1 up that are added roughly in order. Its memory grows only with the gaps. The zero value
// is empty.
type Set struct {
	UpTo  uint64        // all numbers up to this one are in the set
	Early []store.Range // the others, sorted and merged
}

// Add adds the numbers in r, of which none is in the set.
func (s *Set) Add(r store.Range) {
	if r.From == s.UpTo+1 && len(s.Early) == 0 {
		s.UpTo = r.To
		return
	}
	i, _ := slices.BinarySearchFunc(s.Early, r.From, func(e store.Range, from uint64) int { return cmp.Compare(e.From, from) })
	if i > 0 && s.Early[i-1].To+1 == r.From {
		i--
		s.Early[i].To = r.To
	} else {
		s.Early = slices.Insert(s.Early, i, r)
	}
	if i+1 < len(s.Early) && s.Early[i].To+1 == s.Early[i+1].From {
		s.Early[i].To = s.Early[i+1].To
		s.Early = slices.Delete(s.Early, i+1, i+2)
	}
	if s.Early[0].From == s.UpTo+1 {
		s.UpTo = s.Early[0].To
		s.Early = slices.Delete(s.Early, 0, 1)
	}
}
