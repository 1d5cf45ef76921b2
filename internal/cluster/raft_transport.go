package cluster

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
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
	// heartbeats is a pool of outgoing connections for the library's heartbeats. In the common pool a heartbeat could find
	// all connections in use, and on a slow link a new one takes longer than Raft lets a leader go without a response.
	// Votes use it too, so that a new leader is already connected.
	heartbeats *raft.NetworkTransport
	// mute reports whether the Raft log is out of space. A node with a full disk cannot act as leader,
	// and must not keep winning elections against one that can.
	mute      func() bool
	quorum    *quorum
	handovers *handovers
	// replicates reports whether this node leads in a term, and the other is still a member.
	replicates func(id raft.ServerID, term uint64) bool
	// isPast reports whether this node has committed the last entry of a snapshot. Raft would install that anyway, and
	// take the machine back in time.
	isPast func(*raft.InstallSnapshotRequest) bool
	// vetSnapshot returns an error if a snapshot must not be sent to a node.
	vetSnapshot func(raft.ServerID, *raft.InstallSnapshotRequest) error
	// vetRequest returns an error if Raft must not handle a request that it has received.
	vetRequest func(request any) error
	// stampedProgress returns the progress that goes with a request.
	stampedProgress func(*raft.AppendEntriesRequest) []byte
	// markedProgress returns the progress that goes with a request for a node's vote.
	markedProgress func(raft.ServerID) []byte
	// vetCandidate returns an error if this node must not help to elect a node with that log, itself included.
	vetCandidate func(logEnd) error
	// knowsTerm reports whether this node has reached a term.
	knowsTerm func(term uint64) bool

	branch   *branch
	admitted chan raft.RPC // the requests that branch has let pass
	closed   context.Context
	close    context.CancelFunc
}

var errMute = errors.New("this node's disk is full")

// raftHeader returns the header of a request that node id makes itself, beside the Raft library.
func raftHeader(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(id)}
}

// mayStand returns an error if this node, whose log ends at end, must not ask for votes.
func (t *raftTransport) mayStand(end logEnd) error {
	if t.mute() {
		return errMute
	}
	return t.vetCandidate(end)
}

// RequestVote implements raft.Transport.
func (t *raftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := t.mayStand(logEnd{args.LastLogTerm, args.LastLogIndex}); err != nil {
		return err
	}
	request := *args
	request.Candidate = t.markedProgress(id) //nolint:staticcheck // see progressTag
	return pastDeadConnections(func() error { return t.heartbeats.RequestVote(id, target, &request, resp) })
}

// The longest pauses before entries are sent again to a node that has not answered, or could not store them.
const (
	appendRetry = 250 * time.Millisecond
	storeRetry  = time.Second
)

var errNotStored = errors.New("the node cannot store the entries")

// AppendEntries implements raft.Transport. It repeats a request with entries until the node has stored them or finds that
// they do not continue its log. Raft itself would back off to ten seconds, for which a node that returns would have to
// wait. It would also take a full disk for a mismatch, and go back through its log, as far as to an old snapshot.
func (t *raftTransport) AppendEntries(id raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(args) {
		return t.appendOnce(t.heartbeats, id, args, resp)
	}
	for pause := time.Millisecond; ; {
		longest := appendRetry
		err := t.appendOnce(t.NetworkTransport, id, args, resp)
		if err == nil && isStoreFailure(args, resp) {
			err, longest = errNotStored, storeRetry
		}
		if err == nil && resp.Success {
			t.handovers.noteStored(string(id), args)
		}
		if err == nil || len(args.Entries) == 0 {
			return err
		}
		sleep(t.closed, pause)
		if t.closed.Err() != nil || !t.replicates(id, args.Term) {
			return err
		}
		pause = min(2*pause, longest)
	}
}

// isHeartbeat reports whether a request says nothing about the log.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return len(r.Entries) == 0 && r.PrevLogEntry == 0 && r.LeaderCommitIndex == 0
}

// isStoreFailure reports whether a node has refused a request for another reason than its term or a mismatch.
func isStoreFailure(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	return !resp.Success && !resp.NoRetryBackoff && resp.Term == args.Term
}

// notify sends a commit notice. It returns false if the member is down or does not have the entry yet.
func (t *raftTransport) notify(id raft.ServerID, notice raft.AppendEntriesRequest) bool {
	notice.Leader = t.branch.encoded() //nolint:staticcheck // see progressTag
	var response raft.AppendEntriesResponse
	err := t.NetworkTransport.AppendEntries(id, raft.ServerAddress(id), &notice, &response)
	return err == nil && response.Success
}

// replicatesTo implements raftTransport.replicates.
func (n *Node) replicatesTo(id raft.ServerID, term uint64) bool {
	r := n.consensus()
	if r == nil || r.State() != raft.Leader || r.CurrentTerm() != term {
		return false
	}
	return slices.ContainsFunc(r.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.ID == id })
}

// InstallSnapshot implements raft.Transport.
func (t *raftTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.vetSnapshot(id, args); err != nil {
		return err
	}
	request := *args
	request.Leader = t.branch.encoded()
	return t.NetworkTransport.InstallSnapshot(id, target, &request, resp, data)
}

// guard passes on only the requests that b admits, until the transport is closed.
func (t *raftTransport) guard(b *branch) {
	t.branch, t.admitted = b, make(chan raft.RPC)
	go func() {
		for t.closed.Err() == nil {
			select {
			case rpc := <-t.NetworkTransport.Consumer():
				t.pass(rpc)
			case <-t.closed.Done():
			}
		}
	}()
}

// pass hands a request to Raft, unless it is refused, is not needed, or the transport is closed.
func (t *raftTransport) pass(rpc raft.RPC) {
	if !t.branch.admit(rpc) {
		return
	}
	snapshot, is := rpc.Command.(*raft.InstallSnapshotRequest)
	if is && t.isPast(snapshot) {
		go skipSnapshot(rpc, snapshot.Term)
		return
	}
	if err := t.vetRequest(rpc.Command); err != nil {
		rpc.Respond(nil, err)
		return
	}
	entries, is := rpc.Command.(*raft.AppendEntriesRequest)
	if is { // the library would commit up to the end of its log, which may be a deposed leader's
		entries.LeaderCommitIndex = min(entries.LeaderCommitIndex, entries.PrevLogEntry+uint64(len(entries.Entries)))
	}
	select {
	case t.admitted <- rpc:
	case <-t.closed.Done():
	}
}

// skipSnapshot answers as if a snapshot had been installed. The leader reads that only after it has sent all of it.
func skipSnapshot(rpc raft.RPC, term uint64) {
	_, err := io.Copy(io.Discard, rpc.Reader)
	rpc.Respond(&raft.InstallSnapshotResponse{Term: term, Success: true}, err)
}

// isPastSnapshot implements raftTransport.isPast.
func (n *Node) isPastSnapshot(s *raft.InstallSnapshotRequest) bool {
	n.mu.Lock()
	r, store := n.raft, n.raftStore
	n.mu.Unlock()
	if r == nil || s.Term < r.CurrentTerm() { // Raft tells a deposed leader
		return false
	}
	return s.LastLogIndex <= max(r.CommitIndex(), n.fsm.index()) && store.contains(s.LastLogIndex, s.LastLogTerm)
}

// vetRequest implements raftTransport.vetRequest.
func (n *Node) vetRequest(request any) error {
	switch r := request.(type) {
	case *raft.AppendEntriesRequest:
		return n.vetEntries(r)
	case *raft.InstallSnapshotRequest:
		return n.vetFirstSnapshot(r)
	case *raft.RequestPreVoteRequest:
		return n.vetCandidate(logEnd{r.LastLogTerm, r.LastLogIndex})
	case *raft.RequestVoteRequest:
		n.noteReport(sentReport(r))
		return n.vetCandidate(logEnd{r.LastLogTerm, r.LastLogIndex})
	}
	return nil
}

// Consumer implements raft.Transport.
func (t *raftTransport) Consumer() <-chan raft.RPC { return t.admitted }

// knowsTerm implements raftTransport.knowsTerm.
func (n *Node) knowsTerm(term uint64) bool {
	r := n.consensus()
	return r != nil && term <= r.CurrentTerm()
}

// SetHeartbeatHandler implements raft.Transport. Heartbeats bypass Consumer, unless they begin a term. The library would
// change the term beside its main loop, which would then append one more entry as the leader, under the new term.
func (t *raftTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		heartbeat, is := rpc.Command.(*raft.AppendEntriesRequest)
		switch {
		case !is || !t.knowsTerm(heartbeat.Term):
			t.pass(rpc)
		case t.branch.admit(rpc):
			handle(rpc)
		}
	})
}

// Close implements raft.WithClose.
func (t *raftTransport) Close() error {
	t.close()
	return errors.Join(t.heartbeats.Close(), t.NetworkTransport.Close())
}

// RequestPreVote implements raft.WithPreVote.
func (t *raftTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.mayStand(logEnd{args.LastLogTerm, args.LastLogIndex}); err != nil {
		return err
	}
	return pastDeadConnections(func() error { return t.heartbeats.RequestPreVote(id, target, args, resp) })
}

// pooledConnections is the number of idle connections that a pool keeps to each node: one each for entries, commit
// notices and the quorum, and a spare.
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
	t := &raftTransport{
		NetworkTransport: newRaftPool(layer, logger),
		heartbeats:       newRaftPool(&raftLayer{Listener: NewListener(), id: id, dial: dial}, logger),
		mute:             mute,
		quorum:           newQuorum(),
		handovers:        newHandovers(),
	}
	t.closed, t.close = context.WithCancel(context.Background())
	return t
}

// newRaftPool returns the library's transport over layer.
func newRaftPool(layer *raftLayer, logger hclog.Logger) *raft.NetworkTransport {
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:  layer,
		MaxPool: pooledConnections,
		// Disable pipelining. Overlapping requests can stall forever after a disk has been slow for a
		// while, and bundles provide the batching instead.
		MaxRPCsInFlight: 1,
		Timeout:         raftTimeout,
		Logger:          logger,
	})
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
