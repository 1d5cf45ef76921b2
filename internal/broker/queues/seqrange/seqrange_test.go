package seqrange

import (
	"fmt"
	"testing"

	"amqpd/internal/plumbing/testseed"
	"amqpd/store"
)

func TestWithout(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		ranges []store.Range
		seqs   []uint64
		want   string
	}{
		{[]store.Range{{From: 1, To: 5}}, nil, "[{1 5}]"},
		{[]store.Range{{From: 1, To: 5}}, []uint64{1, 5}, "[{2 4}]"},
		{[]store.Range{{From: 1, To: 5}, {From: 8, To: 8}}, []uint64{3, 8}, "[{1 2} {4 5}]"},
		{[]store.Range{{From: 7, To: 9}, {From: 1, To: 2}}, []uint64{1, 2, 4, 8}, "[{7 7} {9 9}]"},
		{[]store.Range{{From: 4, To: 4}}, []uint64{4}, "[]"},
	} {
		if got := fmt.Sprint(Without(row.ranges, row.seqs)); got != row.want {
			t.Errorf("%v without %v: got %s, want %s", row.ranges, row.seqs, got, row.want)
		}
	}
}

// One number that comes late or never does not make the set remember every later one.
func TestSet(t *testing.T) {
	t.Parallel()
	var s Set
	order := testseed.New().Perm(1000)
	for _, i := range order {
		s.Add(store.Range{From: uint64(2*i + 2), To: uint64(2*i + 3)})
	}
	if len(s.Early) != 1 || s.UpTo != 0 {
		t.Errorf("%d ranges, complete up to %d", len(s.Early), s.UpTo)
	}
	s.Add(store.Range{From: 1, To: 1})
	if len(s.Early) != 0 || s.UpTo != 2001 {
		t.Errorf("%d ranges, complete up to %d, want 2001", len(s.Early), s.UpTo)
	}
}
