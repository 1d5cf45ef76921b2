package timer

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	poolSize  = 4
	crowdSize = 200
	turnTime  = 10 * time.Millisecond
)

// addTurns adds a task that takes the given number of turns. The channel is closed after the last turn.
func addTurns(p *Pool[NoBatch], line, turns int) (*Task[NoBatch], <-chan struct{}) {
	done := make(chan struct{})
	var task *Task[NoBatch]
	task = p.NewTask(func(NoBatch) {
		time.Sleep(turnTime)
		turns--
		if turns == 0 {
			close(done)
		} else {
			p.Add(task, line)
		}
	})
	p.Add(task, line)
	return task, done
}

// addCrowd adds tasks to line 0 that never end.
func addCrowd(p *Pool[NoBatch]) {
	for range crowdSize {
		addTurns(p, 0, -1)
	}
}

func withPool(t *testing.T, test func(p *Pool[NoBatch])) {
	synctest.Test(t, func(*testing.T) {
		var p Pool[NoBatch]
		p.Start(Unbatched, poolSize)
		defer p.Stop()
		test(&p)
	})
}

func wantDone(t *testing.T, done <-chan struct{}, turns int) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(time.Duration(turns)*turnTime + time.Millisecond):
		t.Errorf("the task has not ended within %d turns", turns)
	}
}

func TestPool_NoLineWaitsForAnother(t *testing.T) {
	withPool(t, func(p *Pool[NoBatch]) {
		addCrowd(p)
		_, done := addTurns(p, 1, 3)
		addCrowd(p)
		wantDone(t, done, 3)
	})
}

func TestPool_NewTaskPassesTheCrowdInEveryTurn(t *testing.T) {
	withPool(t, func(p *Pool[NoBatch]) {
		addCrowd(p)
		_, done := addTurns(p, 0, 3)
		wantDone(t, done, 6)
	})
}

func TestPool_TaskInTheCrowdGetsItsTurn(t *testing.T) {
	withPool(t, func(p *Pool[NoBatch]) {
		addCrowd(p)
		_, done := addTurns(p, 0, 1)
		addCrowd(p)
		wantDone(t, done, 2*crowdSize/poolSize+2)
	})
}

func TestPool_MovedTaskLeavesTheCrowd(t *testing.T) {
	withPool(t, func(p *Pool[NoBatch]) {
		addCrowd(p)
		task, done := addTurns(p, 0, 1)
		addCrowd(p)
		p.Move(task, 1)
		p.Move(task, 2) // the turn has begun, so the task must not run again
		wantDone(t, done, 1)
		if p.Begun(1) != 1 || p.Begun(2) != 0 {
			t.Errorf("the task has begun %d and %d turns in its new lines", p.Begun(1), p.Begun(2))
		}
	})
}

func TestPool_ExceedsItsSizeByOneTaskForEachFurtherLine(t *testing.T) {
	withPool(t, func(p *Pool[NoBatch]) {
		var running atomic.Int32
		release := make(chan struct{})
		defer close(release)
		for i := range 3 * crowdSize {
			p.Add(p.NewTask(func(NoBatch) {
				running.Add(1)
				<-release
			}), i/crowdSize)
		}
		synctest.Wait()
		if n := running.Load(); n != poolSize+2 {
			t.Errorf("%d tasks are running", n)
		}
	})
}
