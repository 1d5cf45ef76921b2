package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
)

// Peer identifies the process at the other end of a connection.
type Peer struct {
	ID      string
	Process uint64
}

// Handle registers serve for a service. Each connection from another member is served in its own
// goroutine. A connection is closed when serve returns or when either process is fenced, since a
// frozen process would keep it open forever. Connections to a service are refused until Handle is
// called.
func (n *Node) Handle(service string, serve func(peer Peer, conn net.Conn)) {
	n.streams.handle(callerPrefix+service, serve)
}

// Dial connects to a service on another member. The connection is closed when either process is
// fenced.
func (n *Node) Dial(ctx context.Context, id, service string) (net.Conn, error) {
	conn, err := n.dialMember(ctx, n.callerRequest(id, service))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrAway, err)
	}
	return conn.(*dialled).release(), nil
}

// Visit connects to a service on any other member. Unlike Dial it works after Close, for the requests
// that a stopped node still has to make.
func (n *Node) Visit(ctx context.Context, service string) (net.Conn, error) {
	s := newStreams(n.config.Network, n.config.Keyring, n.log)
	s.self = func() introduction {
		return introduction{Cluster: n.clusterID(), ID: n.config.ID, Process: n.process, Release: n.config.Version}
	}
	var failed error
	for id := range n.fsm.memberStates() {
		if id == n.config.ID {
			continue
		}
		for _, address := range n.addressesOf(id) {
			conn, err := visit(ctx, s, address, n.callerRequest(id, service))
			if err == nil {
				return conn, nil
			}
			failed = errors.Join(failed, err)
		}
	}
	return nil, fmt.Errorf("%w: %w", ErrAway, errors.Join(failed, ctx.Err()))
}

// visit connects to a service at one address.
func visit(ctx context.Context, s *streams, address string, r request) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	_, conn, err := s.dial(ctx, address, r)
	if err != nil {
		return nil, err
	}
	return conn.release(), nil
}

// callerRequest returns the request for a service that was registered with Handle.
func (n *Node) callerRequest(id, service string) request {
	return request{service: callerPrefix + service, to: id, plain: !n.config.Encrypt && !slices.Contains(n.config.Private, service)}
}

// introduction returns this node's identity for the handshake.
func (n *Node) introduction() introduction {
	return introduction{Cluster: n.clusterID(), ID: n.config.ID, Process: n.process, Address: n.gossipAddress(), Release: n.config.Version}
}

// allow returns the reason to refuse the service that peer requests, or "" to allow it.
func (n *Node) allow(peer introduction) string {
	cluster := n.clusterID()
	switch {
	case peer.To != "" && peer.To != n.config.ID:
		return "this is node " + n.config.ID
	case peer.Cluster != "" && cluster != "" && peer.Cluster != cluster:
		return otherCluster
	case peer.Service == serviceMeet || peer.Service == serviceGossip || peer.Service == serviceCommands:
		return ""
	case peer.Cluster == "" || cluster == "":
		return "one of the nodes has no cluster yet"
	}
	return ""
}

// dial connects to one of this package's own services on another member.
func (n *Node) dial(ctx context.Context, id, service string) (net.Conn, error) {
	return n.dialMember(ctx, request{service: service, to: id})
}

// dialGossip connects to node r.to at any of its addresses, or to address if r.to is empty.
func (n *Node) dialGossip(ctx context.Context, address string, r request) (net.Conn, error) {
	if r.to != "" {
		return n.dialMember(ctx, r)
	}
	_, conn, err := n.streams.dial(ctx, address, r)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// dialMember dials all candidate addresses of a member concurrently and returns the first connection.
// The error is ECONNREFUSED only if every address refused the connection or belongs to a different
// node.
func (n *Node) dialMember(ctx context.Context, r request) (net.Conn, error) {
	addresses := n.addressesOf(r.to)
	if len(addresses) == 0 {
		return nil, fmt.Errorf("%w: its address is not known", ErrAway)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn *dialled
		err  error
	}
	results := make(chan result, len(addresses))
	for _, address := range addresses {
		go func() {
			_, conn, err := n.streams.dial(ctx, address, r)
			results <- result{conn, err}
		}()
	}
	var failure error
	for i := range addresses {
		r := <-results
		if r.err == nil {
			go func() { // close the slower connections
				for range len(addresses) - i - 1 {
					if r := <-results; r.err == nil {
						r.conn.Close()
					}
				}
			}()
			return r.conn, nil
		}
		if failure == nil || errors.Is(failure, errWrongNode) || errors.Is(failure, syscall.ECONNREFUSED) && !errors.Is(r.err, errWrongNode) {
			failure = r.err
		}
	}
	return nil, failure
}
