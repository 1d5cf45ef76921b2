package task

import (
	"iter"
	"sync"
	"time"
)

const (
	maxIdle  = 64          // goroutines of each kind
	idleTime = time.Second // the longest that one is kept unused
)

// Pool keeps the goroutines of ended tasks and waits for the next ones, of any connection. A new goroutine would have to
// grow its stack several times. The zero value is ready, and it is safe for concurrent use.
type Pool struct {
	coroutines idle[*coroutine]
	waiters    idle[waiter]
}

// Close ends the idle goroutines. Those that are busy end with their work.
func (p *Pool) Close() {
	p.coroutines.close()
	p.waiters.close()
}

// coroutine runs one task after another. next returns the wait of a task that is suspended, or nil when it has ended.
type coroutine struct {
	task  *task
	next  func() (*wait, bool)
	yield func(*wait) bool
	stop  func()
}

// coroutine returns a coroutine whose next starts t.
func (p *Pool) coroutine(t *task) *coroutine {
	c, found := p.coroutines.take()
	if !found {
		c = new(coroutine)
		c.next, c.stop = iter.Pull(c.run)
	}
	c.task = t
	return c
}

func (c *coroutine) run(yield func(*wait) bool) {
	c.yield = yield
	for more := true; more; more = yield(nil) {
		c.task.perform()
		c.task = nil
	}
}

func (c *coroutine) end() { c.stop() }

// waiter is the input of a goroutine that runs one function after another.
type waiter chan func()

// run calls f on another goroutine. It never waits for one.
func (p *Pool) run(f func()) {
	w, found := p.waiters.take()
	if !found {
		w = make(waiter, 1)
		go p.serve(w)
	}
	w <- f
}

func (p *Pool) serve(w waiter) {
	for f := range w {
		f()
		p.waiters.put(w)
	}
}

func (w waiter) end() { close(w) }

// idle is a stack of goroutines that have no work.
type idle[T interface{ end() }] struct {
	mu     sync.Mutex
	stack  []T
	expiry *time.Timer // calls endAll; set while stack may have entries
	closed bool
}

func (s *idle[T]) take() (g T, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := len(s.stack) - 1
	if last < 0 {
		return g, false
	}
	g, s.stack = s.stack[last], s.stack[:last]
	return g, true
}

// put keeps g or ends it.
func (s *idle[T]) put(g T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || len(s.stack) == maxIdle {
		g.end()
		return
	}
	s.stack = append(s.stack, g)
	if s.expiry == nil {
		s.expiry = time.AfterFunc(idleTime, s.endAll)
	}
}

func (s *idle[T]) endAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.stack {
		g.end()
	}
	if s.expiry != nil {
		s.expiry.Stop()
	}
	s.stack, s.expiry = nil, nil
}

func (s *idle[T]) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.endAll()
}
