package broker

import (
	"cmp"
	"log/slog"
	"sync"
	"time"

	"amqpd/protocol"
)

// heartbeat sends and checks one connection's heartbeats. It ticks at half the interval. Every tick
// sends a heartbeat if nothing was sent since the last one, and every second tick checks for input.
// Two checks in a row without input close the connection (amqp-behaviour §1.9).
type heartbeat struct {
	mu       sync.Mutex
	timer    *time.Timer   // nil if heartbeats are off
	shown    time.Duration // the interval in views
	half     time.Duration
	stopped  bool
	first    bool  // the next tick is the first, which always sends
	odd      bool  // the next tick skips the check for input
	sent     int64 // bytes written or queued as of the last tick
	received int64 // bytes received as of the last check
	missed   int   // consecutive checks without input
}

// start starts the timer. An interval of 0 disables heartbeats in both directions.
func (h *heartbeat) start(c *conn, interval time.Duration) {
	if interval == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.shown, h.half, h.first, h.odd = interval, interval/2, true, true
	h.received = c.traffic.received.Load()
	h.timer = time.AfterFunc(h.half, func() { h.tick(c) })
}

// keepAliveChecks is the least number of checks for input within a keep-alive timeout.
const keepAliveChecks = 6

// keepAlive starts the timer for protocol.Conn.KeepAlive.
func (h *heartbeat) keepAlive(c *conn, send, timeout time.Duration) {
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
		if unsent += step; c.out.written.Load()+c.out.size.Load() != h.sent {
			unsent = step // the write may be that old
		}
		if send > 0 && unsent+step > send && c.out.size.Load() == 0 {
			c.out.append(methodRoom, c.codec.AppendHeartbeat)
			c.out.flush()
			unsent = 0
		}
		h.sent = c.out.written.Load() + c.out.size.Load()
		if received := c.traffic.received.Load(); received != h.received || c.flow.busy.Load() {
			h.received, unheard = received, 0
		} else if unheard += step; timeout > 0 && unheard >= timeout {
			c.Log().Warn("missed heartbeats from client", slog.Duration("timeout", timeout))
			c.post(func() { c.codec.Close(protocol.ErrSilent) })
			return
		}
		h.timer.Reset(step)
	})
}

// stop stops the timer.
func (h *heartbeat) stop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stopped = true
	if h.timer != nil {
		h.timer.Stop()
	}
}

// interval returns the negotiated interval, or 0.
func (h *heartbeat) interval() time.Duration { return h.shown }

func (h *heartbeat) tick(c *conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopped {
		return
	}
	if written := c.out.written.Load(); (written == h.sent || h.first) && c.out.size.Load() == 0 {
		c.out.append(methodRoom, c.codec.AppendHeartbeat)
		c.out.flush()
	}
	h.sent, h.first = c.out.written.Load()+c.out.size.Load(), false
	if h.odd = !h.odd; h.odd && h.silent(c) {
		c.Log().Warn("missed heartbeats from client", slog.Duration("interval", h.interval()))
		c.hangUp()
		return
	}
	h.timer.Reset(h.half)
}

// silent reports whether the client has missed two checks. A check does not count while the reader is
// not reading. REQUIRES mu.
func (h *heartbeat) silent(c *conn) bool {
	received := c.traffic.received.Load()
	if received != h.received || c.flow.busy.Load() {
		h.received, h.missed = received, 0
		return false
	}
	h.missed++
	return h.missed >= 2
}
