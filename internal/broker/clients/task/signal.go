package task

import (
	"slices"
	"sync"
	"time"
)

// signalTimeout is the longest that Expect relies on a Signal alone, and so the most by which a wait notices a failure late.
const signalTimeout = 50 * time.Millisecond

// Request is a request to the disk or another node that is usually answered soon.
type Request interface {
	// Send starts the request and returns the Signal of its answer. It must not block.
	Send() *Signal
	// Await blocks until the request is answered, has failed or has timed out. It must not block once the Signal has fired.
	Await()
}

// Signal tells Expect that its wait is over. The zero value is ready for one wait.
type Signal struct {
	mu    sync.Mutex
	fired bool  // guarded by mu
	wait  *wait // guarded by mu
}

// Fire ends the wait. Any goroutine may call it, also before Expect, and it never blocks.
func (g *Signal) Fire() {
	g.mu.Lock()
	g.fired = true
	w := g.wait
	g.mu.Unlock()
	if w != nil && !w.claimed.Swap(true) {
		w.task.s.end(w, false)
	}
}

// Expect is Suspend for a request. The reader sends it and calls flush, which writes the task's output. The task calls
// Await once it is answered. Only a late request gets a goroutine for Await.
func (s *Scheduler) Expect(r Request, flush func()) {
	if s.closed {
		r.Send()
		flush()
		r.Await()
		return
	}
	w := s.current.newWait()
	w.request, w.flush = r, flush
	s.current.yield(w)
	if !w.late {
		r.Await()
	}
}

// send launches a wait of Expect.
func (s *Scheduler) send(w *wait) {
	g := w.request.Send()
	w.flush()
	g.mu.Lock()
	g.wait = w
	fired := g.fired
	g.mu.Unlock()
	if fired {
		g.Fire()
	} else {
		s.expected.add(w)
	}
}

// expected lists the waits that rely on their Signals. They share a timer, which runs while the list is not empty.
type expected struct {
	mu    sync.Mutex
	waits []*wait // guarded by mu; some have ended
}

func (e *expected) add(w *wait) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.waits) == 0 {
		time.AfterFunc(signalTimeout, e.expire)
	}
	if len(e.waits) == cap(e.waits) {
		e.waits = slices.DeleteFunc(e.waits, func(w *wait) bool { return w.claimed.Load() })
		e.waits = slices.Grow(e.waits, len(e.waits)) // so that the next search is as many calls away as it costs
	}
	e.waits = append(e.waits, w)
}

// expire gives each wait that has not ended a goroutine.
func (e *expected) expire() {
	e.mu.Lock()
	waits := e.waits
	e.waits = nil
	e.mu.Unlock()
	for _, w := range waits {
		if !w.claimed.Swap(true) {
			w.task.s.Pool.run(w.awaitLate)
		}
	}
}

func (w *wait) awaitLate() {
	w.request.Await()
	w.late = true
	w.task.s.end(w, false)
}
