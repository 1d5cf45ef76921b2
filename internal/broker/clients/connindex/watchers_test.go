package connindex

import (
	"sync"
	"testing"
)

func TestSet_NotifiesTheWatchersOfAKeyUntilTheyStop(t *testing.T) {
	var s Watchers[string]
	calls := 0
	count := func() { calls++ }
	expect := func(want int) {
		t.Helper()
		calls = 0
		s.Notify("a")
		if calls != want || s.Count("a") != want {
			t.Errorf("%d calls of %d watchers, want %d", calls, s.Count("a"), want)
		}
	}
	expect(0)
	s.Add("b", count)
	first, second := s.Add("a", count), s.Add("a", count)
	expect(2)
	first()
	expect(1)
	second()
	expect(0)
	s.Add("a", count)
	second() // a repeated stop must not remove the new watcher
	expect(1)
}

func TestSet_ForgetsKeysWithoutWatchers(t *testing.T) {
	var s Watchers[int]
	var watchers sync.WaitGroup
	for i := range 100 {
		watchers.Go(func() {
			called := false
			stop := s.Add(i%7, func() { called = true })
			s.Notify(i % 7)
			stop()
			if !called {
				t.Errorf("watcher %d was not notified", i)
			}
		})
	}
	watchers.Wait()
	if len(s.byKey) != 0 {
		t.Errorf("%d keys are left", len(s.byKey))
	}
}
