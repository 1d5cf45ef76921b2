package broker

import (
	"slices"
	"sync"
	"time"
)

// timers runs functions when they are due. They share one time.Timer and run sequentially in one
// goroutine, which exists only while something is due. So 50,000 queues that expire together cost one
// loop with one batch, and not 50,000 goroutines.
//
// No timer runs before start or after stop.
type timers struct {
	b *Broker

	mu      sync.Mutex
	heap    []*timer    // guarded by mu: min-heap by due time
	wakeup  *time.Timer // guarded by mu; created on first use
	started bool        // guarded by mu
	running bool        // guarded by mu: tick is running
	ended   bool        // guarded by mu
	idle    sync.Cond   // signalled when running becomes false
}

// timer is a function with a due time. The zero value is not scheduled.
type timer struct {
	// run is called without locks when the timer is due. The caller ends the batch.
	run func(t *batch)

	at    int64 // guarded by timers.mu: unix ms
	index int   // guarded by timers.mu: heap index + 1, or 0 if not scheduled
}

const (
	// timersPerBatch is the number of timers that share a batch, so that their work for the same
	// queues and clients is combined.
	timersPerBatch = 64
	// longestSleep limits a sleep, in milliseconds, so that a change of the wall clock is noticed.
	longestSleep = 10_000
)

func (g *timers) init(b *Broker) {
	g.b = b
	g.idle.L = &g.mu
}

// start allows timers to run.
func (g *timers) start() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.started = true
	g.arm()
}

// stop disables all timers and waits for a running one. Call it once, without holding a lock.
func (g *timers) stop() {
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

// set schedules a for the time at, unless it is already scheduled earlier.
func (g *timers) set(a *timer, at int64) {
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

// cancel unschedules a. It does not wait if a is running.
func (g *timers) cancel(a *timer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if a.index != 0 {
		g.remove(a.index - 1)
	}
}

// arm sets wakeup for the earliest timer. REQUIRES mu.
func (g *timers) arm() {
	if !g.started || g.ended || g.running || len(g.heap) == 0 {
		return
	}
	wait := time.Duration(min(max(g.heap[0].at-g.b.clock(), 0), longestSleep)) * time.Millisecond
	if g.wakeup == nil {
		g.wakeup = time.AfterFunc(wait, g.tick)
		return
	}
	g.wakeup.Reset(wait)
}

// tick runs all timers that are due.
func (g *timers) tick() {
	g.mu.Lock()
	if g.ended || g.running {
		g.mu.Unlock()
		return
	}
	g.running = true
	g.mu.Unlock()

	t := g.b.acquire()
	for turns := 0; ; turns++ {
		if turns%timersPerBatch == timersPerBatch-1 {
			t.end()
			g.b.throttleMoves()
			t.tick()
		}
		a := g.due(t.now)
		if a == nil {
			break
		}
		a.run(t)
	}
	g.b.release(t)

	g.mu.Lock()
	g.running = false
	g.arm()
	g.mu.Unlock()
	g.idle.Broadcast()
}

// due removes and returns the earliest timer if it is due, or returns nil.
func (g *timers) due(now int64) *timer {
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
func (g *timers) remove(i int) {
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
func (g *timers) up(i int) {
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
func (g *timers) down(i int) {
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
