package linkedlist

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestList_AgreesWithASlice(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	var l List[int]
	var links [5]Link[int]
	var want []int
	for step := range 5000 {
		n := r.IntN(len(links))
		without := slices.DeleteFunc(slices.Clone(want), func(other int) bool { return other == n })
		switch r.IntN(5) {
		case 0:
			l.Append(&links[n], n)
			if !slices.Contains(want, n) {
				want = append(want, n)
			}
		case 1:
			l.MoveToFront(&links[n], n)
			want = slices.Insert(without, 0, n)
		case 2:
			l.Remove(&links[n])
			want = without
		case 3:
			l.Rotate()
			if len(want) > 0 {
				want = append(want[1:], want[0])
			}
		case 4:
			for other := range l.All {
				if other < n {
					l.Remove(&links[other])
				}
			}
			want = slices.DeleteFunc(want, func(other int) bool { return other < n })
		}
		if got := slices.Collect(l.All); !slices.Equal(got, want) || l.Len() != len(want) {
			t.Fatalf("step %d: got %v, want %v", step, got, want)
		}
	}
}
