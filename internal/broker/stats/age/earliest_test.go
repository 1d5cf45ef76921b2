package age

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestEarliest_FollowsRandomChanges(t *testing.T) {
	var e Earliest
	var arrivals [4]int64
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 5000 {
		id, at := random.Uint64N(4), random.Int64N(6)
		arrivals[id] = at
		e.Set(id, at, at%2 == 1)
		want := Earlier(Earlier(arrivals[0], arrivals[1]), Earlier(arrivals[2], arrivals[3]))
		if step%3 == 0 && e.Arrival() != want || slices.Contains(e.Delivering(), id) != (at%2 == 1) {
			t.Fatalf("step %d: the earliest of %v is %d; delivering %v", step, arrivals, e.Arrival(), e.Delivering())
		}
	}
}
