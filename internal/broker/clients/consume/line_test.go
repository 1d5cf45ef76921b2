package consume

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// The model scans all consumers for the one that has waited longest.
func TestLine_AgreesWithAScan(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	var line Line[int]
	var places [8]Place[int]
	since, clock, room := map[int]int{}, 0, 0
	ask := func(c int) {
		clock++
		if line.Admit(&places[c], c, func() bool { return room > 0 }) {
			room--
		} else if since[c] == 0 {
			since[c] = clock
		}
	}
	for step := range 5000 {
		switch c := r.IntN(len(places)); r.IntN(5) {
		case 0:
			line.Leave(&places[c])
			delete(since, c)
		case 1:
			room += r.IntN(3)
			line.Serve(func() bool { return room > 0 }, func(c int) {
				if room == 0 || since[c] != slices.Min(slices.Collect(maps.Values(since))) {
					t.Fatalf("step %d: %d is woken among %v, with room for %d", step, c, since, room)
				}
				delete(since, c)
				for range r.IntN(3) {
					ask(c)
				}
			})
		default:
			ask(c)
		}
		if room > 0 && len(since) > 0 {
			t.Fatalf("step %d: %v wait although there is room", step, since)
		}
	}
}
