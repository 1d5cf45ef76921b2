package seqset

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func drawSet(t *rapid.T, name string) (s Set, sorted []uint64) {
	for range rapid.IntRange(0, 5).Draw(t, name+" runs") {
		first := rapid.Uint64Range(0, 600).Draw(t, "first") + rapid.Uint64Range(0, 1).Draw(t, "epoch")<<40
		for i := range rapid.Uint64Range(1, 300).Draw(t, "length") {
			s.Add(first + i)
			sorted = append(sorted, first+i)
		}
	}
	slices.Sort(sorted)
	return s, slices.Compact(sorted)
}

func TestSet_AgreesWithSortedLists(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, inA := drawSet(t, "a")
		b, inB := drawSet(t, "b")
		same := func(what string, got Set, want []uint64) {
			if !slices.Equal(slices.Collect(got.All()), want) || got.Len() != int64(len(want)) {
				t.Fatalf("%s: got %v, want %v", what, got, want)
			}
			if len(want) > 0 && got.Last() != want[len(want)-1] {
				t.Fatalf("%s: the last number is %d", what, got.Last())
			}
		}
		same("union", a.Union(b), slices.Compact(slices.Sorted(slices.Values(slices.Concat(inA, inB)))))
		same("minus", a.Minus(b), slices.DeleteFunc(slices.Clone(inA), b.Has))
		same("below", a.Below(1<<40), slices.DeleteFunc(slices.Clone(inA), func(n uint64) bool { return n >= 1<<40 }))
		unpacked, err := Unpack(a.Pack(), len(a))
		if err != nil {
			t.Fatal(err)
		}
		same("unpacked", unpacked, inA)
	})
}

func FuzzUnpack(f *testing.F) {
	f.Add([]byte{0, 3, 0, 5, 1, 7})
	f.Add([]byte{0, 0xff, 0xff, 0xff, 0xff, 0x0f, 0})
	f.Fuzz(func(t *testing.T, packed []byte) {
		const limit = 1000
		s, err := Unpack(packed, limit)
		if err != nil {
			return
		}
		again, err := Unpack(s.Pack(), limit)
		if err != nil || !slices.Equal(s, again) || len(s) > limit {
			t.Errorf("%v became %v, %v", s, again, err)
		}
	})
}
