package broker

import (
	"log/slog"
	"time"

	"amqpd/internal/plumbing/socket"
	"amqpd/internal/protocol"
)

// heartbeatHost is a connection as a heartbeat.Host.
type heartbeatHost struct{ claimOwner }

func (h heartbeatHost) Age() time.Duration { return time.Since(h.c.since) }

func (h heartbeatHost) Output() (written, queued int64) { return h.c.out.Written(), h.c.out.Size() }

func (h heartbeatHost) Beat() {
	h.c.out.Append(methodRoom, h.c.codec.AppendHeartbeat)
	h.c.out.Flush()
}

func (c *conn) Heartbeat(interval time.Duration) {
	c.beat.Start(heartbeatHost{claimOwner{c}}, interval, func() {
		c.Log().Warn("missed heartbeats from client", slog.Duration("interval", interval))
		c.hangUpFor(&heartbeatsMissed)
	})
}

func (c *conn) KeepAlive(send, timeout time.Duration) {
	c.beat.KeepAlive(heartbeatHost{claimOwner{c}}, send, timeout, func() {
		c.Log().Warn("missed heartbeats from client", slog.Duration("timeout", timeout))
		c.post(func() { c.codec.Close(protocol.ErrSilent) })
	})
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

// lacksHeartbeats reports whether a client is known to have heartbeats off. Any goroutine may call it.
func (c *conn) lacksHeartbeats() bool {
	s := c.session.Load()
	return s != nil && s.heartbeat == 0 && !c.origin.relayed && s.mechanism != localMechanism
}
