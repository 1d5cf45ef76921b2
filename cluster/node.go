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

// Node is this process as a part of its cluster.
type Node struct {
	config  Config
	log     *slog.Logger
	clock   *clock
	process uint64
	found   uint64    // how far the disk was at this start, or at earlier ones that did not register
	joined  time.Time // when this process came to its cluster; zero if an earlier one did

	raftLog   *raftLog
	snapshots *snapshots
	listeners []net.Listener
	bound     string // the address of the listener for Config.Listen
	names     *names
	contacts  contacts
	streams   *streams
	gossip    *gossip
	transport *raftTransport
	notifier  *commitNotifier
	fsm       *fsm
	proposals *proposals
	session   *session
	formation *formation

	serving  atomic.Bool
	draining atomic.Bool
	closing  atomic.Bool
	failing  atomic.Bool // Fatal was called
	gate     chan struct{}
	ended    chan struct{} // closed when the node cannot become a member; see failure

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	running sync.WaitGroup
	changes bell // members or leader

	mu        sync.Mutex
	cluster   string            // ID; "" before there is one
	addresses map[string]string // gossip addresses of members as the log remembers them
	own       ownAddresses
	raft      *raft.Raft  // nil before there is a cluster
	leader    string      // ID; "" if none is known
	former    string      // who led before; "" if nobody is known
	leading   *leadership // nil if this node does not lead
	failure   error
}

// Keys of what a node remembers beside Raft's, in the log.
const (
	keyCluster   = "Cluster"
	keyProcess   = "Process"
	keyFound     = "Found"     // Config.Found of starts that are not registered yet, see restored.go
	keyAddresses = "Addresses" // JSON
	keyDamaged   = "Damaged"   // an earlier log was; this one must not begin a cluster
)

// fatal cuts the node off from the others, so that they elect another leader even if the process
// hangs, and has the process end.
func (n *Node) fatal(err error) {
	if !n.failing.CompareAndSwap(false, true) {
		return
	}
	n.log.Error("FATAL: this node leaves its cluster until it is started again", "err", err)
	if n.streams != nil {
		n.streams.cut()
	}
	n.config.Fatal(err)
}

// clusterID returns the ID of the node's cluster, "" if it has none yet.
func (n *Node) clusterID() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cluster
}

// full reports whether the disk takes no entries, or not any of some size.
func (n *Node) full() bool { return !n.raftLog.ready(bundleSize) }

// consensus returns Raft, nil if it does not run yet.
func (n *Node) consensus() *raft.Raft {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.raft
}

// Registered is the gate: it returns when this process's own registration is applied and it has a
// lease. Before that the machine may lack changes of which others know already, so nobody may be
// served. In a young cluster it also waits for the voters: who is ready can be stopped.
func (n *Node) Registered(ctx context.Context) error {
	select {
	case <-n.gate:
		return nil
	case <-n.ended:
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.failure
	case <-n.ctx.Done():
		return ErrClosed
	case <-ctx.Done():
		return fmt.Errorf("this node %s, %w", n.formation.waits(), ErrLate)
	}
}

// Waits says what the node is waiting for as long as Registered has not returned, as in "waits for other nodes".
func (n *Node) Waits() string { return n.formation.waits() }

// Serve says that this process is about to serve clients, and returns when its machine has all that
// others did not wait for it with. From then on Propose does, on every node.
func (n *Node) Serve(ctx context.Context) error {
	n.serving.Store(true)
	return n.Barrier(ctx)
}

// tellLeader has the leader hear how far this process is, and what it waits for.
func (n *Node) tellLeader() {
	if o := n.leadershipNow(); o != nil {
		o.tellAll()
		return
	}
	n.session.hasNews()
}

// Propose has an entry applied, once, on every node, and returns what this node's machine made of
// it. By then every process that serves clients has applied it or was fenced, so that no client
// sees what was before, whatever node it asks; only when ctx ends first some may lack it. The loss
// of a leader on the way does no harm: the entry is sent again, and not applied twice. When ctx ends
// the error is ErrNoLeader or ErrUnknown. Entries that are proposed at the same time are applied in
// any order and share the disks' syncs.
func (n *Node) Propose(ctx context.Context, entry []byte) (any, error) {
	if n.ctx.Err() != nil {
		return nil, ErrClosed
	}
	ctx, cancel := n.during(ctx)
	defer cancel()
	o := n.proposals.propose(ctx, item{kind: itemEntry, payload: entry})
	if o.err == nil {
		n.spread(ctx, o.index)
	}
	return o.result, o.err
}

// Spread returns when every process that serves clients has applied what this one has, or ctx ends.
// A client that is told what this node knows finds it on all others then, even while Propose waits.
func (n *Node) Spread(ctx context.Context) {
	ctx, cancel := n.during(ctx)
	defer cancel()
	n.spread(ctx, n.fsm.lastChange())
}

func (n *Node) spread(ctx context.Context, index uint64) {
	if n.session.want(index) {
		n.tellLeader()
		n.session.awaitAll(ctx, index)
	}
}

// Barrier returns when this node's machine has applied everything that was applied anywhere
// when Barrier was called. It costs a message to the leader, not a sync.
func (n *Node) Barrier(ctx context.Context) error {
	ctx, cancel := n.during(ctx)
	defer cancel()
	index, err := n.session.readIndex(ctx)
	if err != nil {
		return err
	}
	return n.fsm.wait(ctx, index)
}

// LeaseUntil is the time up to which no fence of this process can be applied, but for a member
// that forgets it. It moves on every half second while the leader answers.
func (n *Node) LeaseUntil() time.Time { return n.session.leaseUntil() }

// Leased tells whether this process has a lease, and its machine everything that any client was told
// of. A process that was fenced and is heard again has none until it is registered again: only then do
// others wait for it.
func (n *Node) Leased() bool {
	applied, counts := n.fsm.counts()
	return counts && n.session.leased(applied)
}

// Tell spreads a few bytes about this node, MaxNews at most, to all others within a second or
// so: alarms, load. Nothing may be decided by them. They are Member.News there.
func (n *Node) Tell(news []byte) error {
	if len(news) > MaxNews {
		return ErrTooLarge
	}
	return n.gossip.tell(func(r *rumour) { r.News = news })
}
