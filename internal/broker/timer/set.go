package timer

import (
	"slices"
	"sync"
	"time"

	"amqpd/internal/plumbing/steady"
)

// Set runs functions when they are due. They share one time.Timer and run sequentially in one
// goroutine, which exists only while something is due. So 50,000 queues that expire together cost one
// loop with one batch, and not 50,000 goroutines.
//
// No timer runs before Start or after Stop.
type Set[B any] struct {
	batches Batches[B]

	mu      sync.Mutex
	heap    []*Timer[B] // guarded by mu: min-heap by due time
	wakeup  *time.Timer // guarded by mu; created on first use
	started bool        // guarded by mu
	running bool        // guarded by mu: tick is running
	ended   bool        // guarded by mu
	idle    sync.Cond   // signalled when running becomes false
}

// Timer is a function with a due time.
type Timer[B any] struct {
	// run is called without locks when the timer is due. The caller ends the batch.
	run func(t B)

	at    int64 // guarded by its set's mu: unix ms
	index int   // guarded by its set's mu: heap index + 1, or 0 if not scheduled
}

const (
	// timersPerBatch is the number of timers that share a batch, so that their work for the same
	// queues and clients is combined.
	timersPerBatch = 64
	// longestSleep limits a sleep, in milliseconds, because the steady clock may run slightly faster than a time.Timer.
	longestSleep = 10_000
)

// New returns a timer that is not scheduled. It must not be copied once it is.
func New[B any](run func(B)) Timer[B] { return Timer[B]{run: run} }

// Init prepares a zero set for use.
func (g *Set[B]) Init(batches Batches[B]) {
	g.batches = batches
	g.idle.L = &g.mu
}

// Start allows timers to run.
func (g *Set[B]) Start() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.started = true
	g.arm()
}

// Stop disables all timers and waits for a running one. Call it once, without holding a lock.
func (g *Set[B]) Stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ended = true
	if g.wakeup != nil {
		g.wakeup.Stop()
	}
	for g.running {
		g.idle.Wait()
	}
}

// Set schedules a for the time at, unless it is already scheduled earlier.
func (g *Set[B]) Set(a *Timer[B], at int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case a.index == 0:
		a.at = at
		g.heap = append(g.heap, a)
		a.index = len(g.heap)
		g.up(len(g.heap) - 1)
	case at < a.at:
		a.at = at
		g.up(a.index - 1)
	default:
		return
	}
	if g.heap[0] == a {
		g.arm()
	}
}

// Cancel unschedules a. It does not wait if a is running.
func (g *Set[B]) Cancel(a *Timer[B]) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if a.index != 0 {
		g.remove(a.index - 1)
	}
}

// arm sets wakeup for the earliest timer. REQUIRES mu.
func (g *Set[B]) arm() {
	if !g.started || g.ended || g.running || len(g.heap) == 0 {
		return
	}
	wait := time.Duration(min(max(g.heap[0].at-steady.Now().UnixMilli(), 0), longestSleep)) * time.Millisecond
	if g.wakeup == nil {
		g.wakeup = time.AfterFunc(wait, g.tick)
		return
	}
	g.wakeup.Reset(wait)
}

// tick runs all timers that are due.
func (g *Set[B]) tick() {
	g.mu.Lock()
	if g.ended || g.running {
		g.mu.Unlock()
		return
	}
	g.running = true
	g.mu.Unlock()

	t := g.batches.Acquire()
	for turns := 0; ; turns++ {
		if turns%timersPerBatch == timersPerBatch-1 {
			g.batches.End(t)
			g.batches.Pace()
			g.batches.Tick(t)
		}
		a := g.due(g.batches.Now(t))
		if a == nil {
			break
		}
		a.run(t)
	}
	g.batches.Release(t)

	g.mu.Lock()
	g.running = false
	g.arm()
	g.mu.Unlock()
	g.idle.Broadcast()
}

// due removes and returns the earliest timer if it is due, or returns nil.
func (g *Set[B]) due(now int64) *Timer[B] {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.ended || len(g.heap) == 0 || g.heap[0].at > now {
		return nil
	}
	a := g.heap[0]
	g.remove(0)
	return a
}

// remove deletes the timer at heap index i. REQUIRES mu.
func (g *Set[B]) remove(i int) {
	g.heap[i].index = 0
	last := len(g.heap) - 1
	moved := g.heap[last]
	g.heap[last] = nil
	g.heap = g.heap[:last]
	if cap(g.heap) > 1024 && len(g.heap) < cap(g.heap)/4 {
		g.heap = slices.Clone(g.heap)
	}
	if i < last {
		g.heap[i] = moved
		moved.index = i + 1
		g.down(i)
		g.up(i)
	}
}

// up sifts the timer at heap index i up. REQUIRES mu.
func (g *Set[B]) up(i int) {
	a := g.heap[i]
	for i > 0 {
		parent := (i - 1) / 2
		if g.heap[parent].at <= a.at {
			break
		}
		g.heap[i] = g.heap[parent]
		g.heap[i].index = i + 1
		i = parent
	}
	g.heap[i] = a
	a.index = i + 1
}

// down sifts the timer at heap index i down. REQUIRES mu.
func (g *Set[B]) down(i int) {
	a := g.heap[i]
	for {
		child := 2*i + 1
		if child >= len(g.heap) {
			break
		}
		if child+1 < len(g.heap) && g.heap[child+1].at < g.heap[child].at {
			child++
		}
		if a.at <= g.heap[child].at {
			break
		}
		g.heap[i] = g.heap[child]
		g.heap[i].index = i + 1
		i = child
	}
	g.heap[i] = a
	a.index = i + 1
}
