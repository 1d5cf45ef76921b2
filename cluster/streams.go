package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
)

// streams takes and makes the connections between nodes. The node at the other
// end is a member, or about to be one, and has proved that it knows a secret.
type streams struct {
	network Network
	keyring *Keyring
	encrypt bool // connections without TLS are refused
	log     *slog.Logger
	self    func() introduction
	// allow tells why a peer may not have the service it asks for; "" if it may.
	allow func(peer introduction) string
	// met is told of each peer that proved a secret.
	met       func(peer introduction, m meeting)
	strangers strangers
	traffic   traffic

	mu       sync.Mutex
	services map[string]func(Peer, net.Conn)
	open     map[net.Conn]struct{} // those that Close closes
	serving  sync.WaitGroup
	waiting  chan struct{} // holds an element for each connection whose handshake is not over

	over context.Context // ends with cut
	end  context.CancelFunc
}

// maxHandshakes is how many connections may be in their handshake at a time.
const maxHandshakes = 256

// newStreams returns streams that introduce themselves as no node, until self is set.
func newStreams(network Network, keyring *Keyring, log *slog.Logger) *streams {
	over, end := context.WithCancel(context.Background())
	return &streams{
		over: over, end: end, network: network, keyring: keyring, log: log, strangers: strangers{log: log},
		self: func() introduction { return introduction{} }, met: func(introduction, meeting) {},
		services: map[string]func(Peer, net.Conn){}, open: map[net.Conn]struct{}{}, waiting: make(chan struct{}, maxHandshakes),
	}
}

// handle has serve called for connections to a service. They are closed when it returns.
func (s *streams) handle(service string, serve func(Peer, net.Conn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.services[service] = serve
}

// handleCommands gives connections for commands to take, which owns them. Nil refuses them.
func (s *streams) handleCommands(take func(net.Conn)) {
	if take != nil {
		s.handle(serviceCommands, func(_ Peer, conn net.Conn) { take(conn) })
	}
}

// listen serves the connections that listener takes, until that is closed.
func (s *streams) listen(listener net.Listener) {
	s.serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil { // no file descriptor, say
				time.Sleep(100 * time.Millisecond)
				continue
			}
			select {
			case s.waiting <- struct{}{}:
				s.serving.Go(func() { s.serve(conn) })
			default:
				conn.Close()
			}
		}
	})
}

// serve is the life of a connection that was taken.
func (s *streams) serve(conn net.Conn) {
	conn = s.traffic.count(conn)
	if !s.keep(conn) {
		<-s.waiting
		return
	}
	var serve func(Peer, net.Conn)
	peer, out, err := s.keyring.receive(conn, s.self(), func(peer introduction) (refusal string) {
		serve, refusal = s.admit(peer)
		return refusal
	})
	<-s.waiting
	if err != nil {
		s.drop(conn)
		s.report(conn, peer, err)
		return
	}
	if peer.Service == serviceCommands {
		s.forget(conn) // the answer to a command that stops the node has to get out
	} else {
		defer s.drop(conn)
	}
	s.met(peer, meeting{remote: conn.RemoteAddr()})
	s.know(conn, peer, peer.Service)
	serve(Peer{peer.ID, peer.Process}, out)
}

// Reasons for a refusal that the other side acts on.
const (
	ofAnother = "this node belongs to another cluster"
	needsTLS  = "this node accepts only encrypted connections: turn cluster-encrypt on"
	noService = "there is no service " // and its name
)

// admit returns what serves a peer that has proved a secret, or why nothing does.
func (s *streams) admit(peer introduction) (serve func(Peer, net.Conn), refusal string) {
	name, demandsTLS := peer.Service, s.encrypt
	switch name {
	case serviceGossip:
		name, demandsTLS = name+peer.label, false // memberlist encrypts
	case serviceCommands:
		demandsTLS = true
	}
	if !peer.encrypted && (demandsTLS || s.keyring.verifies()) {
		return nil, needsTLS
	}
	if refusal := s.allow(peer); refusal != "" {
		return nil, refusal
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if serve = s.services[name]; serve == nil {
		return nil, noService + peer.Service
	}
	return serve, ""
}

// know notes with whom a connection is, and whether it is for a service of this package's caller.
func (s *streams) know(conn net.Conn, peer introduction, service string) {
	s.traffic.met(conn, Peer{peer.ID, peer.Process}, strings.HasPrefix(service, callers))
}

// callers begins the names of services that the caller of this package has.
const callers = "broker/"

// report tells operators of a handshake that failed, in either direction, if they can do something.
func (s *streams) report(conn net.Conn, peer introduction, err error) {
	switch refusal := refusalOf(err); {
	case errors.Is(err, errStranger):
		s.strangers.met(conn.RemoteAddr(), noSecret)
	case errors.Is(err, errCertificate):
		s.strangers.met(conn.RemoteAddr(), badCertificate, "err", err)
	case refusal == ofAnother:
		s.strangers.met(conn.RemoteAddr(), foreign)
	case refusal == needsTLS && peer.Protocol < onePort:
		s.strangers.met(conn.RemoteAddr(), unencrypted)
	case refusal != "":
		s.log.Debug("a connection between nodes was refused", "node", peer.ID, "service", peer.Service, "why", refusal)
	}
}

// keep has Close close conn. It closes it at once, and says so, if Close was called.
func (s *streams) keep(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over.Err() != nil {
		conn.Close()
		return false
	}
	s.open[conn] = struct{}{}
	return true
}

// drop closes conn.
func (s *streams) drop(conn net.Conn) {
	conn.Close()
	s.forget(conn)
}

// forget leaves conn to somebody else.
func (s *streams) forget(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, conn)
}

// close ends all connections and returns when nobody serves one any more.
func (s *streams) close() {
	s.cut()
	s.serving.Wait()
}

// cut ends all connections, and those that come.
func (s *streams) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end()
	for conn := range s.open {
		conn.Close()
	}
}
