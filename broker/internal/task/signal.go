package task

import (
	"sync"
	"time"
)

// signalTimeout is how long Expect relies on a Signal alone. It is the most by which a wait notices a failure late.
const signalTimeout = 50 * time.Millisecond

// Signal tells Expect that its wait is over. The zero value is ready for one wait.
type Signal struct {
	mu    sync.Mutex
	fired bool   // guarded by mu
	then  func() // guarded by mu
}

// Fire must be called at most once. Any goroutine may do so, also before Expect, and it never blocks.
func (g *Signal) Fire() {
	g.mu.Lock()
	g.fired = true
	then := g.then
	g.mu.Unlock()
	if then != nil {
		then()
	}
}

// notify has f called when g has fired.
func (g *Signal) notify(f func()) {
	g.mu.Lock()
	g.then = f
	fired := g.fired
	g.mu.Unlock()
	if fired {
		f()
	}
}

// Expect is Suspend for a request that is usually answered soon. The reader calls send, which must not block. Once g has
// fired, block must not block either, so the task calls it itself. Only a wait that outlasts signalTimeout gets a
// goroutine, in which block also notices timeouts and failures.
func (s *Scheduler) Expect(g *Signal, send, block func()) {
	blocked := false
	s.SuspendUntil(func(end func()) {
		send()
		late := time.AfterFunc(signalTimeout, func() {
			block()
			blocked = true
			end()
		})
		g.notify(func() {
			if late.Stop() {
				end()
			}
		})
	}, func() {})
	if !blocked {
		block()
	}
}
