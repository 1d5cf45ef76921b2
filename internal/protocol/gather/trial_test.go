package gather

import (
	"testing"
	"testing/synctest"
	"time"
)

// Each client follows one whose input gathers, on the same connection.
func TestTrial_FollowsTheClient(t *testing.T) {
	type client struct {
		gap           time.Duration // between two messages
		inFlight      int
		asks, gathers bool
	}
	flood := client{gap: 50 * time.Microsecond, inFlight: 20, gathers: true}
	for name, next := range map[string]client{
		"slows down":          {gap: time.Millisecond / 2, inFlight: 1000},
		"waits for each":      {gap: flood.gap, inFlight: 1},
		"waits for replies":   {gap: flood.gap, inFlight: 1000, asks: true},
		"outgrows its window": {gap: flood.gap / 2, inFlight: 20},
	} {
		synctest.Test(t, func(t *testing.T) {
			var trial Trial
			run := func(c client) (paused time.Duration) {
				for began, read := time.Now(), 1; time.Since(began) < time.Second; {
					if c.asks {
						trial.Interrupt()
					}
					pause := trial.Pause(read, 10_000)
					time.Sleep(max(pause, c.gap))
					read = min(max(int(pause/c.gap), 1), c.inFlight)
					paused += pause
				}
				return paused
			}
			for _, c := range []client{flood, next} {
				run(c)
				paused := run(c)
				if c.gathers && paused < 900*Time || !c.gathers && paused > 150*Time {
					t.Errorf("%s: %+v is paused for %v of a second", name, c, paused)
				}
			}
		})
	}
}
