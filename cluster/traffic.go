package cluster

import (
	"maps"
	"net"
	"sync"
)

// Traffic is what went between this node and others over TCP, in bytes: Raft, messages and
// figures, and what little gossip does not send as datagrams.
type Traffic struct{ Received, Sent uint64 }

// traffic knows the connections with other processes and adds up what went over them. The system
// counts: nothing is added to a read or write, and the socket stays what it is for those who ask for it.
type traffic struct {
	mu   sync.Mutex
	over map[string]Traffic // of connections that are closed, by the ID of the other node; "": it never proved one
	open map[net.Conn]talk
}

// talk is what is known of an open connection.
type talk struct {
	with Peer // none until the other end has proved who it is
	lent bool // the caller of this package speaks there
}

// counted is a connection that traffic knows.
type counted struct {
	*net.TCPConn
	all *traffic
}

// uncounted is one of which the system tells nothing.
type uncounted struct {
	net.Conn
	all *traffic
}

// count returns conn as one that traffic knows until it is closed.
func (t *traffic) count(conn net.Conn) net.Conn {
	if tcp, ok := conn.(*net.TCPConn); ok {
		conn = &counted{tcp, t}
	} else {
		conn = &uncounted{conn, t}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open, t.over = map[net.Conn]talk{}, map[string]Traffic{}
	}
	t.open[conn] = talk{}
	return conn
}

// Close is net.Conn.Close.
func (c *counted) Close() error {
	c.all.mu.Lock()
	if k, open := c.all.open[c]; open {
		delete(c.all.open, c)
		sum := c.all.over[k.with.ID]
		sum.add(c.TCPConn)
		c.all.over[k.with.ID] = sum
	}
	c.all.mu.Unlock()
	return c.TCPConn.Close()
}

// Close is net.Conn.Close.
func (c *uncounted) Close() error {
	c.all.mu.Lock()
	delete(c.all.open, c)
	c.all.mu.Unlock()
	return c.Conn.Close()
}

// met notes with which process a connection is, and whether the caller of this package speaks there.
func (t *traffic) met(conn net.Conn, peer Peer, lent bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, open := t.open[conn]; open {
		t.open[conn] = talk{peer, lent}
	}
}

// part closes the connections that the caller of this package has with some processes.
func (t *traffic) part(from func(Peer) bool) {
	t.mu.Lock()
	var over []net.Conn
	for conn, k := range t.open {
		if k.lent && from(k.with) {
			over = append(over, conn)
		}
	}
	t.mu.Unlock()
	for _, conn := range over {
		_ = conn.Close()
	}
}

// now is what went over all connections so far, in all and by the ID of the other node.
func (t *traffic) now() (all Traffic, by map[string]Traffic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	by = map[string]Traffic{}
	maps.Copy(by, t.over)
	for conn, k := range t.open {
		if c, ok := conn.(*counted); ok {
			sum := by[k.with.ID]
			sum.add(c.TCPConn)
			by[k.with.ID] = sum
		}
	}
	for _, sum := range by {
		all.Received += sum.Received
		all.Sent += sum.Sent
	}
	return all, by
}
