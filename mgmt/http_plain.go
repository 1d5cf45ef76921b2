package mgmt

import (
	"net"

	"amqpd/internal/protocol/refusal"
)

// plainListener counts the clients of a port without TLS that begin with another protocol, which no handler sees.
type plainListener struct {
	net.Listener
	refusals *refusal.Table
}

// Accept implements net.Listener.
func (l plainListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, plain := conn.(*net.TCPConn); plain {
		return &plainConn{TCPConn: tcp, refusals: l.refusals}, nil
	}
	return conn, err
}

// plainConn looks at the first bytes that it reads.
type plainConn struct {
	*net.TCPConn
	refusals *refusal.Table
	greeted  bool
}

// Read implements io.Reader.
func (c *plainConn) Read(b []byte) (int, error) {
	n, err := c.TCPConn.Read(b)
	if n == 0 || c.greeted {
		return n, err
	}
	c.greeted = true
	r := refusal.GreetingOf(b[:n]).Explain(refusal.Refusal{Reason: refusal.ProtocolError}, "http")
	if r.Reason == refusal.WrongProtocol {
		c.refusals.Add(refusal.Client{Protocol: "http", Address: refusal.Host(c.RemoteAddr().String())}, r)
	}
	return n, err
}
