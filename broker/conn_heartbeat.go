package broker

import (
	"cmp"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/socket"
	"amqpd/protocol"
)

// silentIntervals is the number of heartbeat intervals without input that close a connection. RabbitMQ allows
// between two and three, depending on the phase of its timer (amqp-behaviour §1.9).
const silentIntervals = 3

// heartbeat sends and checks one connection's heartbeats. It ticks at half the interval. Every tick
// sends a heartbeat if nothing was sent since the last one.
type heartbeat struct {
	heard atomic.Int64 // when the client's silence began, in nanoseconds since conn.since

	mu       sync.Mutex
	timer    *time.Timer   // nil if heartbeats are off
	shown    time.Duration // the interval in views
	half     time.Duration
	stopped  bool
	first    bool  // the next tick is the first, which always sends
	sent     int64 // bytes written or queued as of the last tick
	received int64 // bytes received as of the last check of keepAlive
}

// start starts the timer. An interval of 0 disables heartbeats in both directions.
func (h *heartbeat) start(c *conn, interval time.Duration) {
	if interval == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.shown, h.half, h.first = interval, interval/2, true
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
		if unsent += step; c.out.Written()+c.out.Size() != h.sent {
			unsent = step // the write may be that old
		}
		if send > 0 && unsent+step > send && c.out.Size() == 0 {
			c.out.Append(methodRoom, c.codec.AppendHeartbeat)
			c.out.Flush()
			unsent = 0
		}
		h.sent = c.out.Written() + c.out.Size()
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
	if written := c.out.Written(); (written == h.sent || h.first) && c.out.Size() == 0 {
		c.out.Append(methodRoom, c.codec.AppendHeartbeat)
		c.out.Flush()
	}
	h.sent, h.first = c.out.Written()+c.out.Size(), false
	now := time.Since(c.since)
	if c.flow.busy.Load() { // the reader is not reading, and may stay so until just before the next tick
		h.heard.Store(int64(now + h.half))
	}
	left := time.Duration(h.heard.Load()) + silentIntervals*h.shown - now
	if left <= 0 {
		c.Log().Warn("missed heartbeats from client", slog.Duration("interval", h.interval()))
		c.hangUp()
		return
	}
	h.timer.Reset(min(h.half, left))
}

// peerCheckInterval is how often watchPeer looks at the socket. A client that publishes and disconnects without
// waiting for an answer loses nothing to an alarm that is shorter.
const peerCheckInterval = 5 * time.Second

// watchPeer closes the connection if its client disconnects while the reader does not read, until stop is called.
// Otherwise a client that gives up and reconnects would leave a socket behind at each attempt. The unread input is
// dropped; none of it was confirmed.
func (c *conn) watchPeer() (stop func()) {
	var timer *time.Timer // only the reader uses it
	timer = time.AfterFunc(peerCheckInterval, func() {
		c.post(func() {
			switch {
			case timer == nil:
			case socket.PeerClosed(c.nc):
				c.Log().Warn("a blocked publisher has disconnected; its unread messages are dropped")
				c.hangUp()
			default:
				timer.Reset(peerCheckInterval)
			}
		})
	})
	return func() {
		timer.Stop()
		timer = nil
	}
}
