package timer

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// countedBatches counts the batches that are in use, and the pauses between them.
type countedBatches struct {
	clockOnly
	open, paced int
}

func (b *countedBatches) Acquire() NoBatch {
	b.open++
	return NoBatch{}
}

func (b *countedBatches) Release(NoBatch) { b.open-- }
func (b *countedBatches) Pace()           { b.paced++ }

// Each timer runs once, at the earliest time that it was set for since it was last cancelled.
func TestSet_RandomTimers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Set[NoBatch]
		s.Init(Unbatched)
		timers, got, want := make([]Timer[NoBatch], 2000), map[int]int64{}, map[int]int64{}
		for i := range timers {
			timers[i] = New(func(NoBatch) { got[i] += time.Now().UnixMilli() })
		}
		random := rand.New(rand.NewPCG(1, 2))
		for range 3 * len(timers) {
			i, at := random.IntN(len(timers)), time.Now().UnixMilli()+random.Int64N(5*longestSleep)
			if random.IntN(4) == 0 {
				s.Cancel(&timers[i])
				delete(want, i)
			} else {
				s.Set(&timers[i], at)
				want[i] = min(at, cmp.Or(want[i], at))
			}
		}
		s.Start()
		time.Sleep(time.Hour)
		s.Stop()
		if !maps.Equal(got, want) {
			t.Errorf("%d timers ran, and not as the %d that were set", len(got), len(want))
		}
	})
}

func TestSet_RunsInBatchesBetweenStartAndStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 3 * timersPerBatch
		var s Set[NoBatch]
		batches, ran := new(countedBatches), 0
		s.Init(batches)
		for _, step := range []struct {
			do   func()
			want int
		}{{func() {}, 0}, {s.Start, 2 * n}, {s.Stop, 2 * n}} {
			for range n {
				s.Set(new(New(func(NoBatch) { ran++ })), time.Now().UnixMilli()+1)
			}
			step.do()
			time.Sleep(time.Minute)
			synctest.Wait()
			if ran != step.want || batches.paced != ran/timersPerBatch || batches.open != 0 {
				t.Fatalf("%d timers ran, want %d; %+v", ran, step.want, batches)
			}
		}
	})
}

func TestWorker_StopFinishesWhatHasBegun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Worker[NoBatch]
		w.Init(Unbatched)
		var done []int
		add := func(i int) bool {
			return w.Add(func(NoBatch) {
				time.Sleep(2 * time.Second)
				done = append(done, i)
			})
		}
		add(1)
		add(2)
		time.Sleep(3 * time.Second)
		add(3)
		w.Stop()
		if add(4) || !slices.Equal(done, []int{1, 2}) {
			t.Errorf("the tasks %v were done", done)
		}
	})
}
