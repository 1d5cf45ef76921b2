package peer

import (
	"context"
	"net"
	"sync"

	"amqpd/internal/cluster"
)

// incoming tracks the connections from other nodes, so that a stop can close them and wait.
type incoming struct {
	mu     sync.Mutex
	conns  map[net.Conn]struct{}    // guarded by mu; nil once the node has stopped
	latest map[string]*incomingConn // guarded by mu: by purpose and node ID
	all    sync.WaitGroup
}

// incomingConn is a connection of which each node may have only one.
type incomingConn struct {
	conn  net.Conn
	ended chan struct{}
}

// Replace closes a node's previous connection for the same purpose, and waits until all its input has
// been processed. The caller calls end once the same is true of conn.
func (n *Node) Replace(purpose string, peer cluster.Peer, conn net.Conn) (end func()) {
	s := &n.incoming
	key, now := purpose+" "+peer.ID, &incomingConn{conn, make(chan struct{})}
	s.mu.Lock()
	before := s.latest[key]
	if s.latest == nil {
		s.latest = map[string]*incomingConn{}
	}
	s.latest[key] = now
	s.mu.Unlock()
	if before != nil {
		_ = before.conn.Close()
		<-before.ended
	}
	return func() { close(now.ended) }
}

// add registers a connection. It returns false if the node is stopping.
func (s *incoming) add(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		return false
	}
	s.conns[conn] = struct{}{}
	s.all.Add(1)
	return true
}

func (s *incoming) remove(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, conn)
	s.all.Done()
}

// close closes all connections and makes add refuse new ones.
func (s *incoming) close() {
	s.mu.Lock()
	for conn := range s.conns {
		_ = conn.Close()
	}
	s.conns = nil
	s.mu.Unlock()
}

// Track makes Disconnect close the connections that serve handles, and AwaitHandlers wait for it.
func (n *Node) Track(serve func(cluster.Peer, net.Conn)) func(cluster.Peer, net.Conn) {
	return func(from cluster.Peer, conn net.Conn) {
		if !n.incoming.add(conn) {
			_ = conn.Close()
			return
		}
		defer n.incoming.remove(conn)
		serve(from, conn)
	}
}

// Handle offers a service to the other nodes.
func (n *Node) Handle(service string, serve func(cluster.Peer, net.Conn)) {
	n.cluster.Handle(service, n.Track(serve))
}

// Dial opens a connection of its own to another node's service.
func (n *Node) Dial(ctx context.Context, node, service string) (net.Conn, error) {
	return n.cluster.Dial(ctx, node, service)
}

// Disconnect closes the connections from other nodes, and refuses new ones. It does not block.
func (n *Node) Disconnect() { n.incoming.close() }

// AwaitHandlers waits for the handlers of the connections that Disconnect has closed.
func (n *Node) AwaitHandlers() { n.incoming.all.Wait() }
