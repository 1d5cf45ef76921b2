package timer

import (
	"sync"
	"sync/atomic"
)

// Pool is like Worker, but runs several tasks at a time, and none before Start. Tasks begin in the order of Add.
type Pool[B any] struct {
	batches Batches[B]
	open    atomic.Int64 // tasks that have not ended
	begun   atomic.Uint64
	running atomic.Bool

	mu    sync.Mutex
	list  []func(t B) // guarded by mu
	spare int         // guarded by mu: goroutines that may yet be started
	ended bool        // guarded by mu
	work  sync.WaitGroup
}

// Start lets up to size tasks run at a time. Call it once.
func (p *Pool[B]) Start(batches Batches[B], size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.batches, p.spare = batches, size
	p.running.Store(true)
	for range p.list {
		p.grow()
	}
}

// Add queues f, and returns false if the pool is stopped. The pool provides the batch and ends it.
func (p *Pool[B]) Add(f func(t B)) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return false
	}
	p.list = append(p.list, f)
	p.open.Add(1)
	p.grow()
	return true
}

// grow starts another goroutine, if the size allows that. REQUIRES mu.
func (p *Pool[B]) grow() {
	if p.spare > 0 {
		p.spare--
		p.work.Go(p.run)
	}
}

func (p *Pool[B]) run() {
	for f := p.next(); f != nil; f = p.next() {
		t := p.batches.Acquire()
		f(t)
		p.batches.Release(t)
		p.open.Add(-1)
	}
}

// next takes the oldest task. If it returns nil, the calling goroutine must end.
func (p *Pool[B]) next() func(t B) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.list) == 0 || p.ended {
		p.list = nil
		p.spare++
		return nil
	}
	f := p.list[0]
	p.list[0] = nil
	p.list = p.list[1:]
	p.begun.Add(1)
	return f
}

// Running reports whether the pool is between Start and Stop.
func (p *Pool[B]) Running() bool { return p.running.Load() }

// Busy reports whether a task is waiting or running.
func (p *Pool[B]) Busy() bool { return p.open.Load() > 0 }

// Begun returns the number of tasks that have begun.
func (p *Pool[B]) Begun() uint64 { return p.begun.Load() }

// Stop waits for the tasks in progress and drops the rest.
func (p *Pool[B]) Stop() {
	p.mu.Lock()
	p.ended = true
	p.running.Store(false)
	p.mu.Unlock()
	p.work.Wait()
}
