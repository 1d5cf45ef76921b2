package exchange

import (
	"cmp"
	"slices"
	"strings"
)

// sorted is a list of bindings ordered by destination, key and arguments. The order does not depend on
// when the bindings were created, so it is the same on every node and after every restart.
type sorted []*bound

func compareBound(a, b *bound) int {
	return cmp.Or(
		cmp.Compare(a.dest.kind.String(), b.dest.kind.String()), strings.Compare(a.dest.name, b.dest.name),
		strings.Compare(a.key, b.key), strings.Compare(a.canonical(), b.canonical()))
}

func (s *sorted) add(b *bound) {
	at, _ := slices.BinarySearchFunc(*s, b, compareBound)
	*s = slices.Insert(*s, at, b)
}

func (s *sorted) remove(b *bound) {
	at, _ := slices.BinarySearchFunc(*s, b, compareBound)
	*s = slices.Delete(*s, at, at+1)
}
