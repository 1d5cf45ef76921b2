package budget

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type client struct {
	received atomic.Int64
	busy     bool
	evicted  atomic.Bool
}

func (c *client) Progress() (int64, bool) { return c.received.Load(), !c.busy }
func (c *client) Evict()                  { c.evicted.Store(true) }

func TestFit(t *testing.T) {
	defer SetLimit(0)
	for limit, want := range map[uint64]int{0: 32 << 20, 1 << 40: 32 << 20, 160 << 20: 10 << 20, 1: least} {
		SetLimit(limit)
		if got := Fit(32<<20, 16); got != want {
			t.Errorf("with a limit of %d: %d, want %d", limit, got, want)
		}
	}
}

// Every message completes, however the claims grow, and together they never exceed the pool and one message.
func TestPool_BoundedWithoutDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, largest = 1000, 3000
		p := NewPool(func() int { return size })
		var total atomic.Int64
		var clients sync.WaitGroup
		for seed := range uint64(100) {
			clients.Go(func() {
				r, c := rand.New(rand.NewPCG(seed, 0)), p.NewClaim(&client{busy: true})
				for range 20 {
					message, held := 1+r.IntN(largest>>r.IntN(8)), 0
					for held < message {
						next := min(message, 4*held+10)
						if granted := c.Grow(next); granted != nil {
							<-granted
						}
						if sum := total.Add(int64(next - held)); sum > size+largest {
							t.Errorf("%d bytes are granted", sum)
						}
						held = next
						<-time.After(time.Millisecond)
					}
					total.Add(int64(-held))
					c.Release()
				}
			})
		}
		clients.Wait()
		if p.used != 0 || p.exempt != nil || len(p.holders) > 0 || p.Contended() {
			t.Errorf("%d bytes and %d holders are left", p.used, len(p.holders))
		}
	})
}

func TestPool_EvictsOnlyStalledClientsThatAreInTheWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(func() int { return 1000 })
		stalled, slow, throttled, waiting := &client{}, &client{}, &client{busy: true}, &client{}
		blocker := p.NewClaim(stalled)
		blocker.Grow(5000)
		p.NewClaim(slow).Grow(250)
		p.NewClaim(throttled).Grow(250)
		<-time.After(time.Hour)
		granted := p.NewClaim(waiting).Grow(250)
		if stalled.evicted.Load() || granted == nil {
			t.Fatal("a client was evicted while nobody waited, or the pool is not full")
		}
		for range 10 { // never at the moment of a check, whose order would be open
			<-time.After(601 * time.Millisecond)
			slow.received.Add(16 << 10)
		}
		if !stalled.evicted.Load() || slow.evicted.Load() || throttled.evicted.Load() || waiting.evicted.Load() {
			t.Error("the wrong clients were evicted")
		}
		blocker.Release()
		<-granted
	})
}
