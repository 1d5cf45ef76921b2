package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/tick"
)

func TestHeartbeatPacer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p heartbeatPacer
		p.await(t.Context(), "a")
		for _, ms := range []time.Duration{100, 199, 100, 150} {
			time.Sleep(ms * time.Millisecond)
			p.await(t.Context(), "a")
			if tick.Until(leaderTick) != leaderTick/2 {
				t.Errorf("after a pause of %d ms, the heartbeat is %v before a tick", ms, tick.Until(leaderTick))
			}
		}
		for range 10 {
			time.Sleep(leaderTick + 30*time.Millisecond)
			began := time.Now()
			p.await(t.Context(), "a")
			if time.Since(began) != 0 {
				t.Errorf("a heartbeat on a slow link waits %v", time.Since(began))
			}
		}
	})
}
