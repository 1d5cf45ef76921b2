package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
)

// Peer is who is at the other end of a connection.
type Peer struct {
	ID      string
	Process uint64
}

// Handle has connections of other members for a service served, each in a goroutine of its own;
// they are closed when serve returns, or when this process or the other one is fenced: a frozen
// process keeps them open for ever. Until Handle is called they are refused.
func (n *Node) Handle(service string, serve func(peer Peer, conn net.Conn)) {
	n.streams.handle(callers+service, serve)
}

// Dial connects to a service of another member. The connection is closed when one of the two
// processes is fenced.
func (n *Node) Dial(ctx context.Context, id, service string) (net.Conn, error) {
	conn, err := n.dialMember(ctx, n.callerRequest(id, service))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrAway, err)
	}
	return conn.(*dialled).release(), nil
}

// Visit connects to a service of another member after Close, for what a stopped node still has to
// ask. Any member will do.
func (n *Node) Visit(ctx context.Context, service string) (net.Conn, error) {
	s := newStreams(n.config.Network, n.config.Keyring, n.log)
	s.self = func() introduction {
		return introduction{Cluster: n.clusterID(), ID: n.config.ID, Process: n.process}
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

// visit connects to a service of one member.
func visit(ctx context.Context, s *streams, address string, r request) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	_, conn, err := s.dial(ctx, address, r)
	if err != nil {
		return nil, err
	}
	return conn.release(), nil
}

// callerRequest asks a member for a service of this package's caller.
func (n *Node) callerRequest(id, service string) request {
	return request{service: callers + service, to: id, plain: !n.config.Encrypt && !slices.Contains(n.config.Private, service)}
}

// introduction is what the node says of itself when a connection opens.
func (n *Node) introduction() introduction {
	return introduction{Cluster: n.clusterID(), ID: n.config.ID, Process: n.process, Address: n.gossipAddress()}
}

// allow tells why a peer may not have the service it asks for; "" if it may.
func (n *Node) allow(peer introduction) string {
	cluster := n.clusterID()
	switch {
	case peer.To != "" && peer.To != n.config.ID:
		return "this is node " + n.config.ID
	case peer.Cluster != "" && cluster != "" && peer.Cluster != cluster:
		return ofAnother
	case peer.Service == serviceMeet || peer.Service == serviceGossip || peer.Service == serviceCommands:
		return ""
	case peer.Cluster == "" || cluster == "":
		return "one of the nodes has no cluster yet"
	}
	return ""
}

// dial connects to a service of the package's own on another member.
func (n *Node) dial(ctx context.Context, id, service string) (net.Conn, error) {
	return n.dialMember(ctx, request{service: service, to: id})
}

// dialGossip connects to the node of r.to, wherever that is, or else to address.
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

// dialMember connects to a service of another member, wherever that is. If nobody listens
// anywhere, other nodes aside, the error says that connections are refused.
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
			go func() { // who comes second
				for range len(addresses) - i - 1 {
					if r := <-results; r.err == nil {
						r.conn.Close()
					}
				}
			}()
			return r.conn, nil
		}
		if failure == nil || errors.Is(failure, errElsewhere) || errors.Is(failure, syscall.ECONNREFUSED) && !errors.Is(r.err, errElsewhere) {
			failure = r.err
		}
	}
	return nil, failure
}
