package relaywire

import (
	"slices"
	"testing"

	"amqpd/store"
)

func TestBrowsed_JoinsNumbersInAnyOrder(t *testing.T) {
	var b Browsed
	for _, seq := range []uint64{5, 9, 3, 4, 4, 2, 6} {
		b.Add(seq | CopyMark)
	}
	if !slices.Equal(b.Ranges, []store.Range{{From: 2, To: 6}, {From: 9, To: 9}}) || b.Has(7) || !b.Has(9) {
		t.Errorf("%+v", b)
	}
}

func TestBrowsed_BecomesUnknown(t *testing.T) {
	var scattered, unnumbered Browsed
	for i := range uint64(2 * browsedMax) {
		scattered.Add(2*i | CopyMark)
	}
	unnumbered.Add(0)
	unnumbered.Add(1 | CopyMark)
	if !scattered.Unknown || scattered.Ranges != nil || !unnumbered.Unknown {
		t.Errorf("unknown: %t and %t", scattered.Unknown, unnumbered.Unknown)
	}
}
