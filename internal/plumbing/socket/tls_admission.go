package socket

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"

	"amqpd/internal/plumbing/admission"
)

// handshakeOverload is well below the handshake timeouts of clients; see admission.Line.Overload.
const handshakeOverload = time.Second

// Handshakes admits the TLS handshakes of one listener. A client first waits in the listener's own line, once its hello has
// arrived whole, and then for a slot that all listeners share. So that second line is short: neither another listener's
// client nor a handshake that has begun waits behind a storm.
type Handshakes struct {
	config *tls.Config
	own    admission.Line
	shared *admission.Line
}

// NewHandshakes returns the Handshakes of a listener with this configuration.
func NewHandshakes(config *tls.Config, shared *admission.Line) *Handshakes {
	h := &Handshakes{config: config.Clone(), own: admission.Line{Overload: handshakeOverload}, shared: shared}
	h.config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		err := hello.Conn.(*admitted).begin(hello.Context())
		if err != nil || config.GetConfigForClient == nil {
			return nil, err
		}
		return config.GetConfigForClient(hello)
	}
	return h
}

// Server is like the function Server.
func (h *Handshakes) Server(conn net.Conn) Encrypted { return encrypt(conn, h.config, h.server) }

// StandardServer is like tls.Server.
func (h *Handshakes) StandardServer(conn net.Conn) *tls.Conn { return h.server(conn, h.config) }

func (h *Handshakes) server(conn net.Conn, config *tls.Config) *tls.Conn {
	return tls.Server(&admitted{Conn: conn, h: h}, config)
}

// admitted is the connection below a server's tls.Conn. From the hello to the end of the handshake it has a slot, except
// while it reads or writes.
type admitted struct {
	net.Conn
	h         *Handshakes
	handshake context.Context // ends with the handshake; nil before the hello
	hasSlot   atomic.Bool
	closed    atomic.Bool
	deadline  atomic.Pointer[time.Time] // of reads
}

// begin waits for the first slot.
func (c *admitted) begin(handshake context.Context) error {
	err := c.h.own.Enter(c.present)
	if err != nil {
		return err
	}
	defer c.h.own.Leave()
	c.handshake = handshake
	context.AfterFunc(handshake, c.leave) // net/http runs the handshake itself, and tells nobody of its end
	return c.enter()
}

// enter waits for a slot if the handshake is under way.
func (c *admitted) enter() error {
	if c.handshake == nil || c.handshake.Err() != nil {
		return nil
	}
	err := c.h.shared.Enter(c.present)
	c.hasSlot.Store(err == nil)
	if c.handshake.Err() != nil { // it was cancelled during the wait
		c.leave()
	}
	return err
}

func (c *admitted) leave() {
	if c.hasSlot.CompareAndSwap(true, false) {
		c.h.shared.Leave()
	}
}

// present reports whether the handshake can still succeed. A client that has had the server's answer may have sent its
// messages and closed.
func (c *admitted) present() bool {
	deadline := c.deadline.Load()
	late := deadline != nil && !deadline.IsZero() && time.Now().After(*deadline)
	return !late && !c.closed.Load() && (c.handshake != nil || !PeerClosed(c.Conn))
}

func (c *admitted) Read(p []byte) (int, error) {
	c.leave()
	n, err := c.Conn.Read(p)
	if err != nil {
		return n, err
	}
	return n, c.enter()
}

func (c *admitted) Write(p []byte) (int, error) {
	c.leave()
	n, err := c.Conn.Write(p)
	if err != nil {
		return n, err
	}
	return n, c.enter()
}

func (c *admitted) SetReadDeadline(t time.Time) error {
	c.deadline.Store(&t)
	return c.Conn.SetReadDeadline(t)
}

func (c *admitted) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

// NetConn is for Plain.
func (c *admitted) NetConn() net.Conn { return c.Conn }
