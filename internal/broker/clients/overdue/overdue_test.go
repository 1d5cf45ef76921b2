package overdue

import (
	"math"
	"slices"
	"testing"
	"time"
)

func TestOwn(t *testing.T) {
	var ticker Ticker
	ticker.Init(-1)
	defer ticker.Stop()
	if ticker.Own(-1).Or(7) != 7 || ticker.Varied() || ticker.Own(math.MaxInt64).Or(7) < time.Hour || ticker.interval != MaxInterval {
		t.Error("an unset or huge timeout is misread")
	}
	if ticker.Own(0).Or(7) != 0 || !ticker.Varied() || ticker.interval != time.Second {
		t.Errorf("a timeout of 0 gives the interval %v", ticker.interval)
	}
}

func TestSample_OnlyAGroupWithoutProgressIsLate(t *testing.T) {
	var m Marks[string]
	stuck, busy := Group[string]{time.Minute, "stuck"}, Group[string]{time.Minute, "busy"}
	for i, want := range [][]Group[string]{nil, nil, {stuck}} {
		late := m.Sample(time.Unix(int64(30*i), 0), func(yield func(uint64, Group[string]) bool) {
			_ = yield(1, Group[string]{Timeout: -1}) && yield(2, stuck) && yield(uint64(3+i), busy) && yield(9, busy)
		})
		if !slices.Equal(late, want) {
			t.Errorf("sample %d: %v", i, late)
		}
	}
}
