package seqrange

import (
	"fmt"
	"testing"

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
