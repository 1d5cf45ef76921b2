package broker

import (
	"context"
	"encoding/gob"
	"fmt"
	"net"
	"sync"
	"time"

	"amqpd/cluster"
)

// incoming tracks the connections from other nodes, so that Stop can close them and wait.
type incoming struct {
	mu     sync.Mutex
	conns  map[net.Conn]struct{}    // guarded by mu; nil once the broker has stopped
	latest map[string]*incomingConn // guarded by mu: by purpose and node ID
	all    sync.WaitGroup
}

// incomingConn is a connection of which each node may have only one.
type incomingConn struct {
	conn  net.Conn
	ended chan struct{}
}

// replace closes a node's previous connection for the same purpose, and waits until all its input has
// been processed. The caller calls end once the same is true of conn.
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

// add registers a connection. It returns false if the broker is stopping.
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

// askRoundTrips is the number of round trips that a request takes on a new encrypted connection.
const askRoundTrips = 5

// ask sends a request to another node and returns the reply. It gives up when the broker stops or the
// timeout expires. The timeout is extended by the round trips to that node, so a distant node has as
// long to reply as a near one.
func ask[A, Q any](b *Broker, node, service string, timeout time.Duration, question Q) (answer A, err error) {
	for _, m := range b.cluster.Members() {
		if m.ID == node {
			timeout += askRoundTrips * m.RoundTrip
		}
	}
	ctx, cancel := context.WithTimeout(b.life.ending, timeout)
	defer cancel()
	conn, err := b.dialShared(ctx, node, service)
	if err != nil {
		return answer, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer conn.Close()
	if err = gob.NewEncoder(conn).Encode(question); err == nil {
		err = gob.NewDecoder(conn).Decode(&answer)
	}
	if err != nil && ctx.Err() != nil { // the timeout closed the connection
		err = ctx.Err()
	}
	return answer, err
}

// askOthers asks all other nodes that are up, one after another. It stops at the first that does not answer.
func askOthers[A, Q any](b *Broker, service string, timeout time.Duration, question Q) (answers []A, err error) {
	for n := range b.state.View().Nodes() {
		if !n.Alive || n.ID == b.id {
			continue
		}
		answer, err := ask[A](b, n.ID, service, timeout, question)
		if err != nil {
			return nil, fmt.Errorf("node '%s' did not answer: %w", n.Name, err)
		}
		answers = append(answers, answer)
	}
	return answers, nil
}

// serveRequests returns the server side of ask. It replies to each request with the result of answer.
func serveRequests[Q, A any](b *Broker, timeout time.Duration, answer func(Q) A) func(cluster.Peer, net.Conn) {
	return func(_ cluster.Peer, conn net.Conn) {
		if !b.peers.incoming.add(conn) {
			return
		}
		defer b.peers.incoming.remove(conn)
		_ = conn.SetDeadline(time.Now().Add(timeout))
		var question Q
		if gob.NewDecoder(conn).Decode(&question) == nil {
			_ = gob.NewEncoder(conn).Encode(answer(question))
		}
	}
}
