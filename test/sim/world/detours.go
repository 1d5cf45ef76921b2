package world

import (
	"math/rand/v2"
	"time"
)

// detour is a fault inside the nodes: at the places that the overlay marks with the fault's name, they do
// something that is allowed at any time but rare.
type detour struct {
	oneIn int           // how rarely a node takes it
	pause time.Duration // the longest, if the place has one
	rest  time.Duration // the least time between two, if each leads to more
}

// detours is the state of all of them.
type detours struct {
	open  map[string][]detour      // one for each incident
	taken map[string]time.Duration // when that last happened

	instant time.Duration
	visits  int // to their places, at that instant
}

func (d detour) inject(i incident) {
	open, name := i.w.detours.open, i.fault.name
	open[name] = append(open[name], d)
	i.w.keepBusy(2*time.Second + i.span/4)
	open[name] = open[name][1:]
}

// Detour reports whether the calling node takes a detour now.
func (w *World) Detour(name string) bool {
	const endless = 100_000
	d, now := &w.detours, w.now()
	if d.instant != now {
		d.instant, d.visits = now, 0
	}
	d.visits++
	if d.visits > endless {
		w.violate("no goroutine spins", "one of %v does", w.processes[w.seams.Process()])
	}
	open := d.open[name]
	if len(open) == 0 || now < d.taken[name]+open[0].rest || rand.N(open[0].oneIn) > 0 {
		return false
	}
	d.taken[name] = now
	return true
}

// Pause is Detour, but sleeps before it returns true.
func (w *World) Pause(name string) bool {
	taken := w.Detour(name)
	if taken {
		time.Sleep(rand.N(w.detours.open[name][0].pause >> rand.N(4)))
	}
	return taken
}
