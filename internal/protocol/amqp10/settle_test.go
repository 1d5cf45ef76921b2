package amqp10

import (
	"fmt"
	"math"
	"testing"
)

func TestUnsettled_IDsWrap(t *testing.T) {
	u, a, b := unsettled{next: math.MaxUint32 - 1}, new(outLink), new(outLink)
	for tag, l := range []*outLink{a, a, b, a, b, a} { // the first needs no settlement
		u.add(l, uint64(tag))
	}
	got := fmt.Sprint(u.take(nil, math.MaxUint32-1, 0), u.take(nil, 0, 0), u.takeAll(a), u.take(nil, 0, math.MaxUint32), len(u.list))
	if want := "[{1 2}] [] [{3 3} {5 5}] [{4 4}] 0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
