package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Node is this process's handle on the cluster.
type Node struct {
	commitLatency atomic.Int64 // see Status

	config  Config
	log     *slog.Logger
	clock   *clock
	process uint64
	joined  bool // this process has joined the cluster, and no earlier one

	found      foundDisk
	foundReset bool // see resetFound

	raftLog   *raftLog
	snapshots *snapshots
	listener  net.Listener
	bound     string // the address bound for Config.Listen
	names     *names
	contacts  contacts
	releases  releaseCheck
	streams   *streams
	gossip    *gossip
	transport *raftTransport
	commits   *commitNotifier
	fsm       *fsm
	proposals *proposals
	session   *session
	formation *formation
	branch    branch
	survey    survey

	handedOver time.Time // when keepFastLeader last gave leadership away

	serving  atomic.Bool
	behind   atomic.Bool // the machine may lack changes that clients have seen; see lag.go
	excused  atomic.Bool // the leader is told not to wait for this process; set only while behind is
	draining atomic.Bool
	closing  atomic.Bool
	failing  atomic.Bool // Fatal was called
	gate     chan struct{}
	ended    chan struct{} // closed if the node cannot become a member; see failure

	ctx     context.Context // cancelled by Close
	cancel  context.CancelFunc
	running sync.WaitGroup
	// answeredBy ends with the leadership of the last leader that has renewed this process's lease.
	answeredBy atomic.Pointer[context.Context]
	changes    notifier // notified when the members or the leader change
	progressed notifier // notified when an entry has changed the machine, and branch has its progress

	mu        sync.Mutex
	cluster   string            // cluster ID; "" until there is one
	addresses map[string]string // members' gossip addresses, as stored in the Raft log
	own       ownAddresses
	raft      *raft.Raft  // nil until there is a cluster
	raftStore *raftStore  // likewise
	leader    string      // the leader's ID; "" if unknown
	former    string      // the previous leader's ID; "" if unknown
	leading   *leadership // nil unless this node is the leader
	failure   error

	sessionWith string // ID of the leader with which a session is open
}

// Keys of the node's own values in the Raft log's stable store.
const (
	keyCluster   = "Cluster"
	keyProcess   = "Process"
	keyFound     = "Found"     // foundDisk.position, or foundChecked; see restored.go
	keyFoundLog  = "FoundLog"  // the rest of the foundDisk
	keyAddresses = "Addresses" // JSON
	keyProgress  = "Progress"  // see fork.go
	keyForked    = "Forked"    // the log is of an abandoned branch
	keyDamaged   = "Damaged"   // an earlier log was damaged, so the node must not bootstrap a cluster
)

// fatal disconnects the node and then calls Config.Fatal. Disconnecting first lets the others elect a
// new leader even if the process hangs.
func (n *Node) fatal(err error) {
	if !n.failing.CompareAndSwap(false, true) {
		return
	}
	n.log.Error("FATAL: this node leaves its cluster until it is restarted", "err", err)
	if n.streams != nil {
		n.streams.cut()
	}
	n.config.Fatal(err)
}

// Disconnect closes all current and future connections and ends all waits, as a crash would. It does not
// block, and Config.Fatal may call it. Close must still be called.
func (n *Node) Disconnect() {
	n.failing.Store(true)
	n.streams.cut()
	n.cancel()
}

// Addr returns the host:port that was bound for Config.Listen.
func (n *Node) Addr() string { return n.bound }

// clusterID returns the ID of the node's cluster, or "" if it has none yet.
func (n *Node) clusterID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cluster
}

// full reports whether the disk lacks room for a full-size bundle.
func (n *Node) full() bool { return !n.raftLog.ready(bundleSize) }

// consensus returns the Raft instance, or nil if it is not running yet.
func (n *Node) consensus() *raft.Raft {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.raft
}

// Registered blocks until this process's registration is applied and it has a lease. Until then the
// machine may lack changes that other nodes have already exposed, so no client may be served. In a new
// cluster it also waits for the voters to be promoted, so that any ready node can safely be stopped.
func (n *Node) Registered(ctx context.Context) error {
	select {
	case <-n.gate:
	case <-n.ended:
	case <-n.ctx.Done():
		return ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("this node %s, %w", n.formation.waits(), ErrLate)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.failure
}

// Waits describes what the node is waiting for until Registered returns, for example "waits for other
// nodes".
func (n *Node) Waits() string { return n.formation.waits() }

// Serve announces that this process is about to serve clients. It returns once the machine has applied
// the entries whose proposers did not wait for this process. From then on, Propose on every node waits
// for it.
func (n *Node) Serve(ctx context.Context) error {
	n.serving.Store(true)
	if err := n.Barrier(ctx); err != nil {
		return err
	}
	return n.dropForceBoot() // a start may be long, and the command is accepted until the node serves
}

// notifyLeader sends this process's applied index, and the index it is waiting for, to the leader.
func (n *Node) notifyLeader() {
	if o := n.leadershipNow(); o != nil {
		o.announceAll()
		return
	}
	n.session.sendNow()
}

// Propose applies an entry exactly once on every node and returns the result from the local machine.
// When it returns, every process that serves clients has applied the entry, is gone, or knows
// that it must ask first (Leased), so no client sees the old state on any node. That guarantee does not hold if ctx ends first.
//
// A leader change is harmless: the entry is resent and is not applied twice. If ctx ends before the
// entry is applied, the error is ErrNoLeader or ErrUnknown. Concurrent proposals are applied in any
// order and share disk syncs.
func (n *Node) Propose(ctx context.Context, entry []byte) (any, error) {
	if n.ctx.Err() != nil {
		return nil, ErrClosed
	}
	ctx, cancel := n.during(ctx)
	defer cancel()
	began := time.Now()
	o := n.proposals.propose(ctx, item{kind: itemEntry, payload: entry})
	if o.err == nil {
		n.commitLatency.Store(int64(time.Since(began)))
		n.awaitPeers(ctx, o.index)
	}
	return o.result, o.err
}

// Spread blocks until every process that serves clients has applied what this process has, or until
// ctx ends. State that this node then shows to a client is visible on all nodes, even if its Propose
// is still waiting.
func (n *Node) Spread(ctx context.Context) {
	ctx, cancel := n.during(ctx)
	defer cancel()
	n.awaitPeers(ctx, n.fsm.lastChange())
}

// AppliedEverywhere returns an index up to which Spread would not have to wait. It may be half a second
// old.
func (n *Node) AppliedEverywhere() uint64 {
	n.session.mu.Lock()
	defer n.session.mu.Unlock()
	return n.session.all
}

func (n *Node) awaitPeers(ctx context.Context, index uint64) {
	if n.session.want(index) {
		n.notifyLeader()
	}
	n.session.awaitAll(ctx, index)
}

// Barrier blocks until the local machine has applied every entry that any node had applied when
// Barrier was called. It costs a message to the leader, but no sync.
func (n *Node) Barrier(ctx context.Context) error {
	ctx, cancel := n.during(ctx)
	defer cancel()
	index, err := n.session.readIndex(ctx)
	if err != nil {
		return err
	}
	return n.fsm.wait(ctx, index)
}

// LeaseUntil returns the time before which this process cannot be fenced, unless another member
// removes it from the cluster or its port refuses connections. The lease is extended every half second while the leader answers.
func (n *Node) LeaseUntil() time.Time { return n.session.leaseUntil() }

// LeaseResumed returns when this process last got a lease after the one before had expired, as after a freeze. It returns the
// zero time if that has never happened.
func (n *Node) LeaseResumed() time.Time { return n.session.leaseResumed() }

// Leased reports whether this process holds a lease and its machine has every change that any client
// has seen. A fenced process has no lease until it has registered again, because only then do the
// others wait for it. A slow process gives up the second half of this promise; see Lease.
func (n *Node) Leased() bool {
	_, current := n.Lease()
	return current
}

// Tell publishes up to MaxNews bytes of metadata about this node, such as alarms and load. Other nodes
// see it as Member.News within about a second. It is advisory, and no decision may depend on it.
func (n *Node) Tell(news []byte) error {
	if len(news) > MaxNews {
		return ErrTooLarge
	}
	return n.gossip.updateMeta(func(r *nodeMeta) { r.News = news })
}
