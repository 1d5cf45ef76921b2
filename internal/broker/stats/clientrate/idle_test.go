package clientrate

import "testing"

func TestIdleCensus_OnlyALeakKeepsRising(t *testing.T) {
	for name, c := range map[string]struct {
		state func(round int64) (count, newestRound int64)
		rises int
	}{
		"a leak":                  {func(i int64) (int64, int64) { return 20 + 20*i, i }, 9},
		"a pool that is renewed":  {func(i int64) (int64, int64) { return 200, i }, 0},
		"a pool that falls quiet": {func(i int64) (int64, int64) { return 20 + 20*i, 0 }, 0},
		"batches that close":      {func(i int64) (int64, int64) { return 20 + 100*(i%3), i }, 0},
	} {
		var last IdleCensus
		for round := range int64(10) {
			next := IdleCensus{}
			count, newest := c.state(round)
			for range count {
				next.Add(Origin{}, 1, newest*riseGap)
			}
			next.Follow(last, round*riseGap)
			last = next
		}
		if got := last.Largest()[0]; got.Rises != c.rises {
			t.Errorf("%s: got %+v, want %d rises", name, got, c.rises)
		}
	}
}
