package admission

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Ten times as many clients as fit into their timeout connect, and retry until they are in.
func TestLine_OverloadWastesLittle(t *testing.T) {
	const work, login, timeout = 100 * time.Millisecond, 500 * time.Millisecond, 5 * time.Second
	synctest.Test(t, func(t *testing.T) {
		l := Line{Overload: time.Second}
		clients := 10 * Slots() * int(timeout/work)
		var served, working atomic.Int64
		connect := func() bool {
			began := time.Now()
			present := func() bool { return time.Since(began) < timeout }
			if l.Enter(present) != nil {
				return false
			}
			served.Add(1)
			if working.Add(1) > int64(Slots()) {
				t.Error("more clients work than there are slots")
			}
			time.Sleep(work)
			working.Add(-1)
			l.Leave()
			time.Sleep(login)
			return present()
		}
		most := int64(clients * 5 / 4)
		var all sync.WaitGroup
		for range clients {
			time.Sleep(timeout / time.Duration(clients))
			all.Go(func() {
				for !connect() && served.Load() <= most {
					time.Sleep(time.Millisecond)
				}
			})
		}
		all.Wait()
		admitted, waiting := l.Use()
		if served.Load() > most || admitted+waiting > 0 {
			t.Errorf("%d clients took %d slots; %d are still taken, and %d clients wait", clients, served.Load(), admitted, waiting)
		}
	})
}
