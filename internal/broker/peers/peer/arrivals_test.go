package peer

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"amqpd/internal/cluster"
)

func TestArrivals_WaitersLeaveWithTheirMessageOrItsSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var arrivals Arrivals
		var left atomic.Int32
		from := cluster.Peer{ID: "a", Process: 1}
		arrivals.Reach(from, 1)
		for number := range uint64(4) {
			go func() {
				arrivals.Await(from, number+1, nil)
				left.Add(1)
			}()
		}
		for _, step := range []struct {
			process, number uint64
			left            int32
		}{{1, 1, 1}, {1, 2, 2}, {1, 3, 3}, {2, 1, 4}} {
			synctest.Wait()
			arrivals.Reach(cluster.Peer{ID: "a", Process: step.process}, step.number)
			synctest.Wait()
			if left.Load() != step.left {
				t.Errorf("%+v: %d waiters have left", step, left.Load())
			}
		}
	})
}
