package server

import (
	"net"
	"sync"
	"sync/atomic"

	"amqpd/internal/api/limituse"
)

// limitedListener accepts a connection only while fewer than its limit are open. Further clients wait in the kernel's
// backlog, as they do at RabbitMQ's HTTP ports. Unlike netutil.LimitListener, it does not hide the socket of a connection,
// by which the HTTP API notices a client that has given up.
type limitedListener struct {
	*net.TCPListener
	places chan struct{} // holds a token for each open connection, and for the one that Accept waits for
	open   *atomic.Int64
	closed chan struct{}
	end    func() // closes closed, once
}

// limitListener limits the connections of l, and lists the limit under the name of its setting until l is closed.
func (p *process) limitListener(l *net.TCPListener, setting, node string, most int) net.Listener {
	key := limituse.Key{Limit: setting, Scope: limituse.Listener, Name: l.Addr().String(), Node: node}
	limited := &limitedListener{TCPListener: l, places: make(chan struct{}, most), open: p.limits.addListener(key, most), closed: make(chan struct{})}
	limited.end = sync.OnceFunc(func() {
		close(limited.closed)
		p.limits.removeListener(limited.open)
	})
	return limited
}

// Accept implements net.Listener.
func (l *limitedListener) Accept() (net.Conn, error) {
	select {
	case l.places <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	conn, err := l.AcceptTCP()
	if err != nil {
		<-l.places
		return nil, err
	}
	l.open.Add(1)
	return &limitedConn{conn, sync.OnceFunc(func() {
		l.open.Add(-1)
		<-l.places
	})}, nil
}

// Close implements net.Listener.
func (l *limitedListener) Close() error {
	l.end()
	return l.TCPListener.Close()
}

// limitedConn gives its place back when it is closed.
type limitedConn struct {
	*net.TCPConn
	release func()
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	defer c.release()
	return c.TCPConn.Close()
}
