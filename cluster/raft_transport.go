package cluster

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// serviceRaft is the service for Raft RPCs.
const serviceRaft = "raft"

// raftTimeout is the timeout of a Raft RPC, which may include a disk write on the other node.
// Snapshots get more time in proportion to their size.
const raftTimeout = 5 * time.Second

// raftTransport carries Raft RPCs. A server's address in the Raft configuration is its node ID, so a
// node keeps its identity when its network address changes.
type raftTransport struct {
	*raft.NetworkTransport
	// mute reports whether the Raft log is out of space. A node with a full disk cannot act as leader,
	// and must not keep winning elections against one that can.
	mute   func() bool
	quorum *quorum
}

var errMute = errors.New("this node's disk is full")

// raftHeader returns the header of a request that node id makes itself, beside the Raft library.
func raftHeader(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(id)}
}

// RequestVote implements raft.Transport.
func (t *raftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.mute() {
		return errMute
	}
	return pastDeadConnections(func() error { return t.NetworkTransport.RequestVote(id, target, args, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *raftTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.mute() {
		return errMute
	}
	return pastDeadConnections(func() error { return t.NetworkTransport.RequestPreVote(id, target, args, resp) })
}

// pooledConnections is the number of idle connections that the transport keeps to each node: one each for
// Raft's entries, Raft's heartbeats, commitNotifier and quorum.
const pooledConnections = 4

// pastDeadConnections repeats a request that fails because a pooled connection has ended since its last
// use. Raft asks for each vote only once, so that would cost a whole election timeout.
func pastDeadConnections(request func() error) error {
	err := request()
	for i := 0; i < pooledConnections && (hungUp(err) || errors.Is(err, net.ErrClosed)); i++ {
		err = request()
	}
	return err
}

// newRaftTransport returns the transport for node id, which reaches other nodes through dial.
func newRaftTransport(id string, streams *streams, dial func(ctx context.Context, id, service string) (net.Conn, error), mute func() bool, logger hclog.Logger) *raftTransport {
	layer := &raftLayer{Listener: NewListener(), id: id, dial: dial}
	streams.handle(serviceRaft, layer.Serve)
	return &raftTransport{mute: mute, quorum: newQuorum(), NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  layer,
		MaxPool: pooledConnections,
		// Disable pipelining. Overlapping requests can stall forever after a disk has been slow for a
		// while, and bundles provide the batching instead.
		MaxRPCsInFlight: 1,
		Timeout:         raftTimeout,
		Logger:          logger,
	})}
}

// raftLayer implements raft.StreamLayer.
type raftLayer struct {
	*Listener
	id   string
	dial func(ctx context.Context, id, service string) (net.Conn, error)
}

// Addr implements net.Listener.
func (l *raftLayer) Addr() net.Addr { return serverAddress(l.id) }

// Dial implements raft.StreamLayer.
func (l *raftLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), min(timeout, dialTimeout))
	defer cancel()
	return l.dial(ctx, string(address), serviceRaft)
}

// serverAddress is a node ID used as a Raft address.
type serverAddress string

// Network implements net.Addr.
func (serverAddress) Network() string { return "cluster" }

func (a serverAddress) String() string { return string(a) }
