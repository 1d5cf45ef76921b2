package broker

import (
	"context"
	"encoding/gob"
	"net"
	"sync"
	"time"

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

// askRoundTrips is how many round trips a question takes on a new, encrypted connection.
const askRoundTrips = 5

// ask puts a question to another node. It gives up when the broker stops or the timeout expires. The timeout is
// extended by the round trips to that node, so a distant node has as long to answer as a near one.
func ask[A, Q any](b *Broker, node, service string, timeout time.Duration, question Q) (answer A, err error) {
	for _, m := range b.cluster.Members() {
		if m.ID == node {
			timeout += askRoundTrips * m.RoundTrip
		}
	}
	ctx, cancel := context.WithTimeout(b.ending, timeout)
	defer cancel()
	conn, err := b.cluster.Dial(ctx, node, service)
	if err != nil {
		return answer, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer conn.Close()
	if err = gob.NewEncoder(conn).Encode(question); err == nil {
		err = gob.NewDecoder(conn).Decode(&answer)
	}
	if err != nil && ctx.Err() != nil { // which has closed the connection
		err = ctx.Err()
	}
	return answer, err
}

// answering serves a service that ask asks, with an answer to each question.
func answering[Q, A any](b *Broker, timeout time.Duration, answer func(Q) A) func(cluster.Peer, net.Conn) {
	return func(_ cluster.Peer, conn net.Conn) {
		if !b.incoming.add(conn) {
			return
		}
		defer b.incoming.remove(conn)
		_ = conn.SetDeadline(time.Now().Add(timeout))
		var question Q
		if gob.NewDecoder(conn).Decode(&question) == nil {
			_ = gob.NewEncoder(conn).Encode(answer(question))
		}
	}
}
