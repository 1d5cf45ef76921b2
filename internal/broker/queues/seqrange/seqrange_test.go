package seqrange

import (
	"slices"
	"testing"

	"amqpd/store"
)

func TestRanges_JoinTheirNeighbours(t *testing.T) {
	var list []store.Range
	for _, seq := range []uint64{7, 8, 1, 2, 3, 6} {
		list = Append(list, seq)
	}
	if len(list) != 3 || Count(list) != 6 {
		t.Errorf("%v has %d numbers", list, Count(list))
	}
	want := []store.Range{{From: 1, To: 3}, {From: 6, To: 8}}
	if got := Merge(list); !slices.Equal(got, want) {
		t.Errorf("merged: %v, want %v", got, want)
	}
}
