package cluster

import (
	"net"
	"sync"
)

// Listener adapts a Node.Handle service to a server that needs a net.Listener, such as net/http's.
type Listener struct {
	conns chan net.Conn
	over  chan struct{}
	once  sync.Once
}

// NewListener returns a Listener. Pass its Serve method to Node.Handle.
func NewListener() *Listener {
	return &Listener{conns: make(chan net.Conn), over: make(chan struct{})}
}

// Accepted is a connection returned by Listener.Accept.
type Accepted struct {
	net.Conn
	closed chan struct{}
	once   sync.Once
}

// Close implements net.Conn.
func (a *Accepted) Close() error {
	a.once.Do(func() { close(a.closed) })
	return a.Conn.Close()
}

// Serve passes conn to Accept and blocks until the recipient closes it, because the node closes conn
// when Serve returns.
func (l *Listener) Serve(_ Peer, conn net.Conn) {
	a := &Accepted{Conn: conn, closed: make(chan struct{})}
	select {
	case l.conns <- a:
		<-a.closed
	case <-l.over:
	}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.over:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.over) })
	return nil
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return &net.TCPAddr{} }
