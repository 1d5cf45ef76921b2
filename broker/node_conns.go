package broker

import (
	"net"
	"sync"

	"amqpd/cluster"
)

// incoming are the connections from other nodes that are being served.
type incoming struct {
	mu     sync.Mutex
	conns  map[net.Conn]struct{}    // guarded by mu; nil: the broker has stopped
	latest map[string]*incomingConn // guarded by mu: see replace
	all    sync.WaitGroup
}

// incomingConn is a connection of which there is one for each node that connects.
type incomingConn struct {
	conn  net.Conn
	ended chan struct{}
}

// replace ends the older connection of a node for the same purpose, and returns when nothing more
// comes of what was sent there. The caller calls end when that holds for this one.
func (s *incoming) replace(purpose string, peer cluster.Peer, conn net.Conn) (end func()) {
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

// add lists a connection; false: the broker stops.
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

// close ends them all, and refuses those that come.
func (s *incoming) close() {
	s.mu.Lock()
	for conn := range s.conns {
		_ = conn.Close()
	}
	s.conns = nil
	s.mu.Unlock()
}
