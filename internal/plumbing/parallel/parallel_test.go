package parallel

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func numbers(n int) []int {
	list := make([]int, n)
	for i := range list {
		list[i] = i
	}
	return list
}

func TestEach_DoesEveryJobOnce(t *testing.T) {
	for _, n := range []int{0, 1, 8, 9, 100, 10_000} {
		done := make([]int, n)
		Each(numbers(n), 8, func(i int) { done[i]++ })
		if i := slices.IndexFunc(done, func(times int) bool { return times != 1 }); i >= 0 {
			t.Errorf("of %d jobs, job %d was done %d times", n, i, done[i])
		}
	}
}

func TestEach_RunsGroupsSideBySide(t *testing.T) {
	for items, want := range map[int]int32{8: 1, 9: 2, 256: 32, 64_000: maxGroups} {
		synctest.Test(t, func(t *testing.T) {
			var running atomic.Int32
			var returned atomic.Bool
			release := make(chan struct{})
			go func() {
				Each(numbers(items), 8, func(int) {
					running.Add(1)
					<-release
				})
				returned.Store(true)
			}()
			synctest.Wait()
			if running.Load() != want || returned.Load() {
				t.Errorf("%d items: %d jobs run at once, want %d; returned early: %t", items, running.Load(), want, returned.Load())
			}
			close(release)
		})
	}
}

func TestEach_CostsAShortListNothing(t *testing.T) {
	list := numbers(8)
	if allocations := testing.AllocsPerRun(100, func() { Each(list, 8, func(int) {}) }); allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}
