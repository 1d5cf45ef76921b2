package streamread

import (
	"sync/atomic"
	"time"
)

// Pump runs a consumer's work in a goroutine that exists only while there is some. Reading a stream may
// wait for the disk, which neither a connection's reader nor the committer may do for it.
type Pump struct {
	state atomic.Uint32
	// work does all that can be done now. It returns false once the consumer has ended and freed its cursors.
	work func() bool
	done func()

	stall    *time.Timer // only work uses it
	stallDue atomic.Bool
	kickDue  atomic.Bool
}

// The states of a pump.
const (
	pumpIdle = iota
	pumpRunning
	pumpAgain // kicked while running
	pumpEnded
)

// NewPump returns an idle pump, for which Set.Drain waits until work has returned false.
func (s *Set) NewPump(work func() bool) *Pump {
	s.readers.Add(1)
	return &Pump{work: work, done: s.readers.Done}
}

// Kick makes the pump call work soon. It never blocks.
func (p *Pump) Kick() {
	for {
		switch state := p.state.Load(); {
		case state >= pumpAgain:
			return
		case p.state.CompareAndSwap(state, state+1):
			if state == pumpIdle {
				go p.run()
			}
			return
		}
	}
}

// KickIn kicks the pump after d, unless such a kick is already due.
func (p *Pump) KickIn(d time.Duration) {
	if !p.kickDue.Swap(true) {
		time.AfterFunc(d, func() {
			p.kickDue.Store(false)
			p.Kick()
		})
	}
}

func (p *Pump) run() {
	for p.work() {
		if p.state.CompareAndSwap(pumpRunning, pumpIdle) {
			return
		}
		p.state.Store(pumpRunning)
	}
	p.state.Store(pumpEnded)
	if p.stall != nil {
		p.stall.Stop()
	}
	p.done()
}

// stallTimeout is how long a consumer that has no room keeps its read buffer and its file.
const stallTimeout = time.Second

// Stalled reports whether the consumer has had no room for stallTimeout. work calls it when it stops for that
// reason, and is called again when the time is up. progress says whether it has delivered anything this time.
func (p *Pump) Stalled(progress bool) bool {
	switch {
	case p.stall == nil:
		p.stall = time.AfterFunc(stallTimeout, func() {
			p.stallDue.Store(true)
			p.Kick()
		})
	case progress:
		p.stallDue.Store(false)
		p.stall.Reset(stallTimeout)
	}
	return p.stallDue.Load()
}
