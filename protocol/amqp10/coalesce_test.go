package amqp10

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCoalescing_PausesOnlyForATrickle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c coalescing
		for i, read := range []struct {
			gap     time.Duration
			settled int
			off     bool
			want    time.Duration
		}{{settled: 1}, {settled: 1, want: gatherTime}, {}, {settled: trickleSize}, {gap: trickleGap, settled: 1}, {settled: 1, off: true}} {
			time.Sleep(read.gap)
			c.settled, c.off = read.settled, read.off
			if got := c.pause(); got != read.want {
				t.Errorf("read %d: a pause of %v", i, got)
			}
		}
	})
}
