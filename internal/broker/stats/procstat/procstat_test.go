package procstat

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCache_ReadsOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Cache[int]
		dir, readings := t.TempDir(), 0
		links := func() []int {
			readings++
			return []int{readings}
		}
		for i, want := range []int{1, 1, 2, 2} {
			if got := c.Read(dir, links).Links[0]; got != want {
				t.Errorf("call %d returns reading %d, want %d", i, got, want)
			}
			time.Sleep(readingInterval * 2 / 3)
		}
	})
}
