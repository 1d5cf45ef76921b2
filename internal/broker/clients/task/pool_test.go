package task

import (
	"testing"
	"testing/synctest"
	"time"
)

// suspendMany starts more tasks than the pool keeps, which all wait for release.
func (r *reader) suspendMany(t *testing.T, release <-chan struct{}) {
	t.Helper()
	for channel := range uint16(2 * maxIdle) {
		err := r.Start(channel, func() error {
			r.Suspend(func() { <-release }, nil)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	r.Launch()
}

func (p *Pool) holds(t *testing.T, want int) {
	t.Helper()
	synctest.Wait()
	coroutines, waiters := p.coroutines.count(), p.waiters.count()
	if coroutines != want || waiters != want {
		t.Errorf("%d coroutines and %d waiters are idle, want %d", coroutines, waiters, want)
	}
}

func (s *idle[T]) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.stack)
}

// synctest also fails these tests if a goroutine is left.
func TestPool_KeepsAFewGoroutinesForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader()
		for range 2 {
			release := make(chan struct{})
			r.suspendMany(t, release)
			r.Pool.holds(t, 0)
			close(release)
			r.endsWith(t, "")
			r.Pool.holds(t, maxIdle)
		}
		time.Sleep(idleTime)
		r.Pool.holds(t, 0)
	})
}

func TestPool_TasksOutliveClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, release := newReader(), make(chan struct{})
		r.suspendMany(t, release)
		r.Pool.Close()
		close(release)
		r.endsWith(t, "")
		r.Pool.holds(t, 0)
	})
}
