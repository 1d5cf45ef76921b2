package mirror

import (
	"math/bits"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"amqpd/internal/plumbing/varint"
	"amqpd/store"
)

// TestNumbers compares the set with a map.
func TestNumbers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s Numbers
		simple := map[uint64]bool{}
		for range rapid.IntRange(0, 40).Draw(t, "additions") {
			from := rapid.Uint64Range(0, 1500).Draw(t, "from")
			r := store.Range{From: from, To: from + rapid.Uint64Range(0, 300).Draw(t, "more")}
			s.Add(r)
			for n := r.From; n <= r.To; n++ {
				simple[n] = true
			}
		}
		d := decoder{varint.NewReader(s.append(nil))}
		read := d.numbers()
		if !d.Done() || !slices.Equal(read.runs, s.runs) {
			t.Fatalf("%v was read as %v", s.runs, read.runs)
		}
		ranged := map[uint64]bool{}
		last := uint64(0)
		for r := range s.Ranges() {
			if last != 0 && r.From <= last+1 {
				t.Fatalf("range %v follows %d", r, last)
			}
			for last = r.From; last <= r.To; last++ {
				ranged[last] = true
			}
			last--
		}
		if len(ranged) != len(simple) || s.Len() != uint64(len(simple)) {
			t.Fatalf("%d numbers, %d in ranges, counted %d", len(simple), len(ranged), s.Len())
		}
		for n := range uint64(2000) {
			if in := s.Word(n>>6)>>(n&63)&1 != 0; in != simple[n] || ranged[n] != simple[n] {
				t.Fatalf("%d: %t, in ranges %t, want %t", n, in, ranged[n], simple[n])
			}
		}
	})
}

// Len counts the numbers.
func (s *Numbers) Len() (n uint64) {
	for _, r := range s.runs {
		n += r.count * uint64(bits.OnesCount64(r.set))
	}
	return n
}
