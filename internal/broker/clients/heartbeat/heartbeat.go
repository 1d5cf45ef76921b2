// Package heartbeat sends a connection's heartbeats, and notices when its client has gone silent.
package heartbeat

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"
)

// Host is the connection of a Monitor.
type Host interface {
	// Age returns the time since the connection was accepted.
	Age() time.Duration
	// Output returns the bytes that were written to the socket, and those that wait for it.
	Output() (written, queued int64)
	// Progress returns the bytes received, and whether the reader waits for more.
	Progress() (received int64, reading bool)
	// Beat sends a heartbeat.
	Beat()
}

// silentIntervals is the number of heartbeat intervals without input that close a connection. RabbitMQ allows
// between two and three, depending on the phase of its timer (amqp-behaviour §1.9).
const silentIntervals = 3

// Monitor sends and checks one connection's heartbeats. It ticks at half the interval. Every tick
// sends a heartbeat if nothing was sent since the last one.
type Monitor struct {
	heard atomic.Int64 // when the client's silence began, as a Host.Age

	mu       sync.Mutex
	timer    *time.Timer   // nil if heartbeats are off
	shown    time.Duration // the interval in views
	half     time.Duration
	stopped  bool
	first    bool  // the next tick is the first, which always sends
	sent     int64 // bytes written or queued as of the last tick
	received int64 // bytes received as of the last check of KeepAlive
}

// Start starts the timer, which calls silent once if the client is. An interval of 0 disables heartbeats in both directions.
func (h *Monitor) Start(c Host, interval time.Duration, silent func()) {
	if interval == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.shown, h.half, h.first = interval, interval/2, true
	h.timer = time.AfterFunc(h.half, func() { h.tick(c, silent) })
}

// keepAliveChecks is the least number of checks for input within a keep-alive timeout.
const keepAliveChecks = 6

// KeepAlive is Start for protocol.Conn.KeepAlive.
func (h *Monitor) KeepAlive(c Host, send, timeout time.Duration, silent func()) {
	step := send / 2
	if timeout > 0 { // rounded up, so that a whole number of steps just reaches the timeout
		checks := time.Duration(keepAliveChecks)
		if step > 0 {
			checks = max(checks, (timeout+step-1)/step)
		}
		step = (timeout + checks - 1) / checks
	}
	if step == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.shown = cmp.Or(send, timeout)
	var unsent, unheard time.Duration // since the tick that noticed the last traffic
	h.timer = time.AfterFunc(step, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.stopped {
			return
		}
		written, queued := c.Output()
		unsent += step
		if written+queued != h.sent {
			unsent = step // the write may be that old
		}
		if send > 0 && unsent+step > send && queued == 0 {
			c.Beat()
			unsent = 0
		}
		h.sent = output(c)
		if received, reading := c.Progress(); received != h.received || !reading {
			h.received, unheard = received, 0
		} else if unheard += step; timeout > 0 && unheard >= timeout {
			silent()
			return
		}
		h.timer.Reset(step)
	})
}

// Stop stops the timer.
func (h *Monitor) Stop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopped = true
	if h.timer != nil {
		h.timer.Stop()
	}
}

// Interval returns the negotiated interval, or 0.
func (h *Monitor) Interval() time.Duration { return h.shown }

func (h *Monitor) tick(c Host, silent func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopped {
		return
	}
	if written, queued := c.Output(); (written == h.sent || h.first) && queued == 0 {
		c.Beat()
	}
	h.sent, h.first = output(c), false
	now := c.Age()
	if _, reading := c.Progress(); !reading { // the reader is not reading, and may stay so until just before the next tick
		h.heard.Store(int64(now + h.half))
	}
	left := time.Duration(h.heard.Load()) + silentIntervals*h.shown - now
	if left <= 0 {
		silent()
		return
	}
	h.timer.Reset(min(h.half, left))
}

// Heard records that input has arrived at the given Host.Age.
func (h *Monitor) Heard(age time.Duration) { h.heard.Store(int64(age)) }

// output returns the bytes written or queued.
func output(c Host) int64 {
	written, queued := c.Output()
	return written + queued
}
