package fair

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// path completes all that was sent in one step, as a log does.
type path struct {
	Window[int]
	end, done atomic.Uint64
}

func (p *path) send(sender, n int) (position uint64) {
	if admitted := p.Admit(sender, n); admitted != nil {
		<-admitted
	}
	time.Sleep(50 * time.Microsecond) // to copy the batch
	position = p.end.Add(uint64(n))
	p.Sent(sender, n, position)
	return position
}

func (p *path) step(latency time.Duration, rate int) {
	end := p.end.Load()
	time.Sleep(latency + time.Duration(end-p.done.Load())*time.Second/time.Duration(rate))
	p.done.Store(end)
	p.Done(end)
}

func TestLightSenderBesideBulk(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		senders, size, rate int
		latency, want       time.Duration
		used                float64
	}{
		"one":     {1, 100e3, 125e6, 2 * ms, 40 * ms, 0.8},
		"many":    {200, 100e3, 125e6, 2 * ms, 40 * ms, 0.8},
		"large":   {20, 1e6, 125e6, 2 * ms, 40 * ms, 0.8},
		"slow":    {4, 100e3, 20e6, 2 * ms, 40 * ms, 0.8},
		"distant": {4, 100e3, 50e6, 30 * ms, 300 * ms, 0.65},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p path
				var over atomic.Bool
				var all sync.WaitGroup
				p.send(-1, 100)
				all.Go(func() {
					for !over.Load() {
						p.step(c.latency, c.rate)
					}
				})
				time.Sleep(2 * c.latency)
				batches := make([]int, c.senders)
				for i := range batches {
					all.Go(func() {
						for ; !over.Load(); batches[i]++ {
							p.send(i, c.size)
						}
					})
				}
				time.Sleep(5 * time.Second)
				began, before := time.Now(), p.done.Load()
				var waits []time.Duration
				for range 51 {
					time.Sleep(13 * ms)
					sent := time.Now()
					for position := p.send(-1, 100); p.done.Load() < position; {
						time.Sleep(ms)
					}
					waits = append(waits, time.Since(sent))
				}
				used := float64(p.done.Load()-before) / time.Since(began).Seconds() / float64(c.rate)
				over.Store(true)
				all.Wait()
				slices.Sort(waits)
				if waits[25] > c.want || used < c.used {
					t.Errorf("median wait %v, with %.2f of the throughput in use", waits[25], used)
				}
				if slices.Max(batches) > 2*slices.Min(batches) {
					t.Errorf("unequal shares: %v", batches)
				}
			})
		})
	}
}

func TestStalledPathAdmitsAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p path
		began := time.Now()
		for range 100 {
			p.send(1, 1<<20)
		}
		if waited := time.Since(began); waited < minStall || waited > maxStall {
			t.Errorf("waited for %v", waited)
		}
		p.Done(1 << 20)
		if p.Open(1) {
			t.Error("no limit after the path has resumed")
		}
	})
}

func TestUnsentBytesAreGivenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Window[int]
		w.Admit(1, 1<<20)
		admitted := w.Admit(2, 1<<20)
		w.Sent(1, 1<<20, 0)
		select {
		case <-admitted:
		default:
			t.Error("the second sender did not wait, or still does")
		}
		w.Sent(2, 1<<20, 0)
		if w.inFlight != 0 || len(w.bySender) != 0 {
			t.Errorf("%d bytes in flight: %v", w.inFlight, w.bySender)
		}
	})
}
