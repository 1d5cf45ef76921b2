package cluster

import (
	"maps"
	"net"
	"sync"

	"amqpd/internal/plumbing/socket"
)

// Traffic counts the TCP bytes exchanged with other nodes: Raft, messages, statistics, and the small
// part of gossip that does not use UDP.
type Traffic struct{ Received, Sent uint64 }

// traffic tracks the connections to other processes and totals their bytes. The counts come from the
// kernel, so reads and writes have no overhead and callers can still reach the underlying socket.
type traffic struct {
	mu   sync.Mutex
	over map[string]Traffic // totals of closed connections by peer ID; "" for unauthenticated peers
	open map[net.Conn]connInfo
}

// connInfo describes an open connection.
type connInfo struct {
	with      Peer // zero until the peer has authenticated
	forCaller bool // the connection belongs to a Node.Handle service
}

// counted is a tracked TCP connection.
type counted struct {
	*socket.TCP
	all *traffic
}

// uncounted is a tracked connection for which the kernel has no counters.
type uncounted struct {
	net.Conn
	all *traffic
}

// count wraps conn so that it is tracked until it is closed.
func (t *traffic) count(conn net.Conn) net.Conn {
	if tcp, ok := conn.(*net.TCPConn); ok {
		conn = &counted{socket.NewTCP(tcp), t}
	} else {
		conn = &uncounted{conn, t}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open == nil {
		t.open, t.over = map[net.Conn]connInfo{}, map[string]Traffic{}
	}
	t.open[conn] = connInfo{}
	return conn
}

// Close implements net.Conn.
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

// Close implements net.Conn.
func (c *uncounted) Close() error {
	c.all.mu.Lock()
	delete(c.all.open, c)
	c.all.mu.Unlock()
	return c.Conn.Close()
}

// met records a connection's peer, and whether it belongs to a Node.Handle service.
func (t *traffic) met(conn net.Conn, peer Peer, forCaller bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, open := t.open[conn]; open {
		t.open[conn] = connInfo{peer, forCaller}
	}
}

// disconnect closes the Node.Handle and Node.Dial connections to the peers that match from.
func (t *traffic) disconnect(from func(Peer) bool) {
	t.mu.Lock()
	var over []net.Conn
	for conn, k := range t.open {
		if k.forCaller && from(k.with) {
			over = append(over, conn)
		}
	}
	t.mu.Unlock()
	for _, conn := range over {
		_ = conn.Close()
	}
}

// now returns the traffic so far, in total and by peer ID.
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
