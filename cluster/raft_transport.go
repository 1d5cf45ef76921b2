package cluster

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// serviceRaft is Raft's part of a connection.
const serviceRaft = "raft"

// raftTimeout is how long Raft waits for an answer of another node, whose disk it may have to
// wait for. Snapshots get more, by their size.
const raftTimeout = 5 * time.Second

// raftTransport carries Raft's messages. An address in Raft's configuration is a node's ID, so
// that a node whose address changes is still the same server.
type raftTransport struct {
	*raft.NetworkTransport
	// mute is true while the log takes nothing. A leader whose disk is full cannot lead, and must
	// not be elected again and again before one that can.
	mute  func() bool
	clock *clock
}

var (
	errMute      = errors.New("this node's disk is full")
	errSuspended = errors.New("the machine was suspended while it waited for the answer")
)

// AppendEntries is raft.Transport.AppendEntries. Raft takes an answer as proof that this node still leads, and
// leases rest on that. An answer from before a suspension proves nothing, and no timeout has caught it.
func (t *raftTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	before := t.clock.suspended()
	err := t.NetworkTransport.AppendEntries(id, target, args, resp)
	if err == nil && t.clock.suspended() != before {
		return errSuspended
	}
	return err
}

// RequestVote is raft.Transport.RequestVote.
func (t *raftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.mute() {
		return errMute
	}
	return t.NetworkTransport.RequestVote(id, target, args, resp)
}

// RequestPreVote is raft.WithPreVote.RequestPreVote.
func (t *raftTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.mute() {
		return errMute
	}
	return t.NetworkTransport.RequestPreVote(id, target, args, resp)
}

// newRaftTransport returns a transport between the node id and those that dial finds.
func newRaftTransport(id string, streams *streams, dial func(ctx context.Context, id, service string) (net.Conn, error), mute func() bool, clock *clock, logger hclog.Logger) *raftTransport {
	layer := &raftLayer{Listener: NewListener(), id: id, dial: dial}
	streams.handle(serviceRaft, layer.Serve)
	return &raftTransport{mute: mute, clock: clock, NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  layer,
		MaxPool: 3,
		// One request after the other. Requests that overlap can stand still for ever behind a disk
		// that was slow for a while, and bundles make up for them.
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

// Addr is net.Listener.Addr.
func (l *raftLayer) Addr() net.Addr { return serverAddress(l.id) }

// Dial is raft.StreamLayer.Dial.
func (l *raftLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), min(timeout, dialTime))
	defer cancel()
	return l.dial(ctx, string(address), serviceRaft)
}

// serverAddress is a node's ID where Raft wants an address.
type serverAddress string

// Network is net.Addr.Network.
func (serverAddress) Network() string { return "cluster" }

func (a serverAddress) String() string { return string(a) }
