package network

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// Host is a machine with one address and one process.
type Host struct {
	IP    netip.Addr
	Delay time.Duration // added in each direction between it and other nodes
	Off   bool          // without power it answers nothing, not even with a refusal

	network   *Network
	bandwidth int                // bytes a second for each connection with another node; 0 means no limit
	cuts      map[netip.Addr]int // by destination, the number of faults that drop its packets
	listeners map[uint16]*listener
	sockets   map[uint16]*socket
	dials     uint16
}

// Cut drops the packets from h to another host, until restore is called.
func (h *Host) Cut(to *Host) (restore func()) {
	h.cuts[to.IP]++
	return func() { h.cuts[to.IP]-- }
}

// Reaches reports whether packets from h get to another host.
func (h *Host) Reaches(to *Host) bool { return !h.Off && !to.Off && h.cuts[to.IP] == 0 }

// SetBandwidth limits each connection with another node to so many bytes a second. 0 ends the limit, also for the
// data that is waiting.
func (h *Host) SetBandwidth(bytes int) {
	h.bandwidth = bytes
	for _, c := range h.network.conns {
		if bytes == 0 && (c.host == h || c.peer.host == h) {
			c.busyUntil = 0
			for i := range c.input {
				c.input[i].arrival = 0
			}
		}
	}
}

// ResetSome resets about half of the host's connections.
func (h *Host) ResetSome() {
	for _, c := range h.network.conns {
		if c.host == h && rand.N(2) == 0 {
			c.abort(syscall.ECONNRESET)
		}
	}
}

// CloseAll is what the end of the process does to its sockets.
func (h *Host) CloseAll() {
	for _, c := range h.network.conns {
		switch {
		case c.host != h:
		case h.Off:
			c.abort(net.ErrClosed)
		default:
			c.end(net.ErrClosed)
		}
	}
	clear(h.listeners)
	clear(h.sockets)
}

// Dial opens a TCP connection. While the link is down it tries again every second.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	h.network.countDial(address)
	to, port, err := h.network.find(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Err: err}
	}
	pause := 2 * h.network.latency(h, to)
	for answered := false; !answered; pause = time.Second {
		select {
		case <-ctx.Done():
			if ctx.Err() == context.Canceled {
				return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
			}
			return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
		case <-time.After(pause):
			answered = h.Reaches(to) && to.Reaches(h)
		}
	}
	l := to.listeners[port]
	if l == nil {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	h.dials++
	near, far := newConn(h, 1<<15|h.dials), newConn(to, port)
	near.peer, far.peer = far, near
	l.backlog <- far
	return near, nil
}

// Listen accepts TCP connections.
func (h *Host) Listen(address string) (net.Listener, error) {
	_, port, err := h.network.find(address)
	if err != nil {
		return nil, err
	}
	h.listeners[port] = &listener{h, port, make(chan *conn, 4096)}
	return h.listeners[port], nil
}

type listener struct {
	host    *Host
	port    uint16
	backlog chan *conn
}

func (l *listener) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(l.host.IP, l.port))
}

func (l *listener) Accept() (net.Conn, error) {
	c, open := <-l.backlog
	if !open {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (l *listener) Close() error {
	if l.host.listeners[l.port] != l {
		return net.ErrClosed
	}
	delete(l.host.listeners, l.port)
	close(l.backlog)
	for c := range l.backlog {
		c.abort(net.ErrClosed)
	}
	return nil
}
