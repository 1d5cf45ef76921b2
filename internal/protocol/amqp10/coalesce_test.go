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

func TestFlood_KeepsThePublishersRate(t *testing.T) {
	for _, client := range []struct {
		gap      time.Duration // between two messages
		inFlight int
		gathers  bool
	}{{25 * time.Microsecond, 1000, true}, {25 * time.Microsecond, 8, false}, {50 * time.Microsecond, 1, false}, {time.Millisecond, 1000, false}} {
		synctest.Test(t, func(t *testing.T) {
			const length = 2 * time.Second
			var f flood
			messages, reads := 0, 0
			for began := time.Now(); time.Since(began) < length; reads++ {
				wait := max(f.pause(), client.gap)
				time.Sleep(wait)
				f.published = min(int(wait/client.gap), client.inFlight)
				messages += f.published
			}
			if 10*messages < 9*int(length/client.gap) || (messages > 10*reads) != client.gathers {
				t.Errorf("%+v: %d messages in %d reads", client, messages, reads)
			}
		})
	}
}
