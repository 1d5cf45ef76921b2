package main

import (
	"hash/maphash"
	"math/rand/v2"
	"testing"
	"unsafe"
)

// all lists every permutation of the nodes.
var all = [][nodes]uint8{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}}

var seed = maphash.MakeSeed()

// class returns a hash that is equal for states that differ only in node numbering.
func class(s *state) (least uint64) {
	least = ^uint64(0)
	for _, from := range all {
		t := *s
		t.rename(from)
		least = min(least, maphash.Bytes(seed, unsafe.Slice((*byte)(unsafe.Pointer(&t)), unsafe.Sizeof(t))))
	}
	return least
}

// after returns the classes of the successors of s.
func after(s *state) map[uint64]bool {
	classes := map[uint64]bool{}
	s.next(func(t *state, _ step) {
		t.tidy()
		classes[class(t)] = true
	})
	return classes
}

// TestNodesAreAlike takes random walks and renumbers the nodes along the way. The successor states
// must be equivalent.
func TestNodesAreAlike(t *testing.T) {
	bounds.min, bounds.copies, bounds.values, bounds.numbers, bounds.epochs, bounds.versions = 2, 3, 2, 3, 4, 7
	for i := range bounds.budget {
		bounds.budget[i] = 2
	}
	for _, bounds.late = range []bool{false, true} {
		for _, bounds.fresh = range []bool{false, true} {
			walk(t)
		}
	}
}

func walk(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	walks, looked := 30, 0
	if long {
		walks = 300
	}
	for range walks {
		s := first()
		for range 40 {
			var choices []state
			s.next(func(t *state, _ step) { t.tidy(); choices = append(choices, *t) })
			if len(choices) == 0 {
				break
			}
			s = choices[r.IntN(len(choices))]
			other := s
			other.rename(all[r.IntN(len(all))])
			a, b := after(&s), after(&other)
			if len(a) != len(b) {
				t.Fatalf("%d successor states, but %d after renumbering", len(a), len(b))
			}
			for c := range a {
				if !b[c] {
					t.Fatal("the successor states differ after renumbering")
				}
			}
			looked++
		}
	}
	t.Log("states checked:", looked)
}
