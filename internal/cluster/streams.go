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

// streams accepts and dials the connections between nodes. Every peer has proved that it knows a
// secret, and is a member or about to become one.
type streams struct {
	network Network
	keyring *Keyring
	encrypt bool // refuse connections without TLS
	log     *slog.Logger
	self    func() introduction
	// allow returns the reason to refuse the service that peer requests, or "" to allow it.
	allow func(peer introduction) string
	// checkRelease returns an error if the release of a peer, whichever side has dialled, is too old for the service.
	checkRelease func(peer introduction, service string) error
	// met is called for each authenticated peer.
	met        func(peer introduction, m meeting)
	rejections rejectionLog
	traffic    traffic

	mu       sync.Mutex
	services map[string]func(Peer, net.Conn)
	open     map[net.Conn]struct{} // the connections that close will close
	serving  sync.WaitGroup
	waiting  chan struct{}           // semaphore for handshakes in progress
	dialling map[route]chan struct{} // semaphores for outgoing handshakes; see awaitDial

	over context.Context // cancelled by cut
	end  context.CancelFunc
}

const (
	// maxHandshakes is the maximum number of concurrent handshakes of accepted connections.
	maxHandshakes = 256
	// handshakeQueueTimeout is how long a further connection waits for one of them to end. In a burst from
	// other nodes that takes a moment. If none ends, idle connections hold the places, and new ones are
	// closed at once so that they do not pile up in the kernel.
	handshakeQueueTimeout = 2 * time.Second
)

// newStreams returns streams with an empty introduction. A node sets self afterwards.
func newStreams(network Network, keyring *Keyring, log *slog.Logger) *streams {
	over, end := context.WithCancel(context.Background())
	return &streams{
		over: over, end: end, network: network, keyring: keyring, log: log, rejections: rejectionLog{log: log},
		self: func() introduction { return introduction{} }, met: func(introduction, meeting) {},
		services: map[string]func(Peer, net.Conn){}, open: map[net.Conn]struct{}{}, waiting: make(chan struct{}, maxHandshakes),
		dialling: map[route]chan struct{}{}, checkRelease: func(introduction, string) error { return nil },
	}
}

// handle registers serve for a service. Each connection is closed when serve returns.
func (s *streams) handle(service string, serve func(Peer, net.Conn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.services[service] = serve
}

// handleCommands passes command connections to take, which then owns them. If take is nil, they are
// refused.
func (s *streams) handleCommands(take func(net.Conn)) {
	if take != nil {
		s.handle(serviceCommands, func(_ Peer, conn net.Conn) { take(conn) })
	}
}

// listen serves the connections from listener until it is closed.
func (s *streams) listen(listener net.Listener) {
	s.serving.Go(func() {
		timeout := handshakeQueueTimeout
		for {
			conn, err := listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil { // for example, out of file descriptors
				time.Sleep(100 * time.Millisecond)
				continue
			}
			if !s.awaitHandshake(timeout) {
				conn.Close()
				timeout = 0
				continue
			}
			timeout = handshakeQueueTimeout
			s.serving.Go(func() { s.serve(conn) })
		}
	})
}

// awaitHandshake takes a place in waiting. It returns false if none becomes free within timeout.
func (s *streams) awaitHandshake(timeout time.Duration) bool {
	select {
	case s.waiting <- struct{}{}:
		return true
	default:
	}
	select {
	case s.waiting <- struct{}{}:
		return true
	case <-time.After(timeout):
	case <-s.over.Done():
	}
	return false
}

// serve authenticates an accepted connection and runs its service.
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
		s.forget(conn) // the reply to a command that stops the node must still be sent
	} else {
		defer s.drop(conn)
	}
	s.met(peer, meeting{remote: conn.RemoteAddr()})
	s.identify(conn, peer, peer.Service)
	serve(Peer{peer.ID, peer.Process}, out)
}

// Refusals that the client recognizes by their text.
const (
	otherCluster = "this node belongs to another cluster"
	needsTLS     = "this node accepts only encrypted connections: turn cluster-encrypt on"
	noService    = "there is no service " // followed by the service name
)

// admit returns the handler for an authenticated peer, or the reason for refusing it.
func (s *streams) admit(peer introduction) (serve func(Peer, net.Conn), refusal string) {
	name, demandsTLS := peer.Service, s.encrypt
	switch name {
	case serviceGossip:
		name, demandsTLS = name+peer.label, false // memberlist does its own encryption
	case serviceCommands:
		demandsTLS = true
	}
	if !peer.encrypted && (demandsTLS || s.keyring.verifies()) {
		return nil, needsTLS
	}
	if refusal := s.allow(peer); refusal != "" {
		return nil, refusal
	}
	if err := s.checkRelease(peer, peer.Service); err != nil {
		return nil, err.Error()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if serve = s.services[name]; serve == nil {
		return nil, noService + peer.Service
	}
	return serve, ""
}

// identify records a connection's peer, and whether its service was registered with Node.Handle.
func (s *streams) identify(conn net.Conn, peer introduction, service string) {
	s.traffic.met(conn, Peer{peer.ID, peer.Process}, strings.HasPrefix(service, callerPrefix))
}

// callerPrefix is the prefix of the services registered with Node.Handle.
const callerPrefix = "broker/"

// report logs a failed handshake, in either direction, if an operator can fix the cause.
func (s *streams) report(conn net.Conn, peer introduction, err error) {
	switch refusal := refusalOf(err); {
	case errors.Is(err, errUnauthenticated):
		s.rejections.report(conn.RemoteAddr(), noSecret)
	case errors.Is(err, errCertificate):
		s.rejections.report(conn.RemoteAddr(), badCertificate, "err", err)
	case refusal == otherCluster:
		s.rejections.report(conn.RemoteAddr(), foreign)
	case errors.Is(err, errTooOld), strings.HasPrefix(refusal, errTooOld.Error()):
		s.rejections.report(conn.RemoteAddr(), oldRelease, "err", err)
	case refusal != "":
		s.log.Debug("a connection between nodes was refused", "node", peer.ID, "service", peer.Service, "why", refusal)
	}
}

// keep registers conn to be closed by close. If close was already called, it closes conn and returns
// false.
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

// drop closes and unregisters conn.
func (s *streams) drop(conn net.Conn) {
	conn.Close()
	s.forget(conn)
}

// forget unregisters conn without closing it.
func (s *streams) forget(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, conn)
}

// close closes all connections and waits for their handlers to return.
func (s *streams) close() {
	s.cut()
	s.serving.Wait()
}

// cut closes all current and future connections.
func (s *streams) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end()
	for conn := range s.open {
		conn.Close()
	}
}
