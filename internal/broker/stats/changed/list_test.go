package changed

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

func TestEachVisitorSeesExactlyWhatHasChanged(t *testing.T) {
	var list List[int]
	var marks [50]Mark[int]
	var cursors [2]uint64
	due, forgotten := [2]map[int]bool{{}, {}}, map[int]bool{}
	random := rand.New(rand.NewPCG(1, 2))
	for step := range 5000 {
		object, visitor := random.IntN(len(marks)), random.IntN(len(cursors))
		switch {
		case step%100 == 0:
			list.Forget(&marks[object])
			forgotten[object] = true
		case step%7 != 0:
			list.Touch(&marks[object], object)
			due[0][object], due[1][object] = true, true
		default:
			got, next := list.Since(cursors[visitor], nil)
			slices.Sort(got)
			want := slices.DeleteFunc(slices.Sorted(maps.Keys(due[visitor])), func(o int) bool { return forgotten[o] })
			if !slices.Equal(got, want) {
				t.Fatalf("step %d: visited %v, want %v", step, got, want)
			}
			cursors[visitor] = next
			clear(due[visitor])
		}
	}
}

// A visitor never misses a change that finished before its visit.
func TestNothingIsMissed(t *testing.T) {
	const rounds = 3000
	var list List[int]
	var marks [4]Mark[int]
	var counts [len(marks)]atomic.Int64
	var writers, visitors sync.WaitGroup
	var done atomic.Bool
	for i := range marks {
		writers.Go(func() {
			for range rounds {
				counts[i].Add(1)
				list.Touch(&marks[i], i)
			}
		})
	}
	for range 2 {
		visitors.Go(func() {
			var cursor uint64
			var seen [len(marks)]int64
			var due []int
			for last := false; !last; {
				last = done.Load()
				due, cursor = list.Since(cursor, due[:0])
				for _, i := range due {
					seen[i] = counts[i].Load()
				}
			}
			if slices.Min(seen[:]) != rounds {
				t.Errorf("saw %v changes, want %d each", seen, rounds)
			}
		})
	}
	writers.Wait()
	done.Store(true)
	visitors.Wait()
}
