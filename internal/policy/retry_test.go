package policy

import "testing"

func TestRetry_Wait(t *testing.T) {
	for name, c := range map[string]struct {
		retry Retry
		want  [4]int64 // after returns 1, 2, 3 and 65535
	}{
		"off":                   {Retry{}, [4]int64{}},
		"only a minimum":        {Retry{On: true, Min: 100}, [4]int64{100, 100, 100, 100}},
		"linear":                {Retry{On: true, Min: 100, Max: 250}, [4]int64{100, 200, 250, 250}},
		"exponential":           {Retry{On: true, Min: 100, Multiplier: 1.5}, [4]int64{100, 150, 225, defaultRetryMax}},
		"exponential from zero": {Retry{On: true, Multiplier: 2}, [4]int64{}},
		"more than a day":       {Retry{On: true, Min: 1e9, Multiplier: 2}, [4]int64{1e9, 1e9, 1e9, 1e9}},
		"other returns":         {Retry{On: true, Min: 100, Type: RetryReturned}, [4]int64{}},
		"disabled":              {Retry{On: true, Min: 100, Type: RetryDisabled}, [4]int64{}},
	} {
		for i, returns := range []int{1, 2, 3, 65535} {
			if got := c.retry.Wait(returns, true); got != c.want[i] {
				t.Errorf("%s: return %d waits %d ms, want %d", name, returns, got, c.want[i])
			}
		}
	}
}
