package peer

import (
	"context"
	"sync"
	"time"
)

// CommitTimeout limits the wait for the cluster to commit a change of definitions.
const CommitTimeout = 10 * time.Second

// CommandsPerProposal limits the size of a bulk change, so that other changes can be committed in
// between.
const CommandsPerProposal = 1000

// isolation is a period in which this node has no lease, because it was partitioned or suspended. The
// cluster may have changed definitions that the node does not know yet.
type isolation struct {
	mu    sync.Mutex
	lease time.Time // guarded by mu: expiry of the last lease, which identifies the period
	until time.Time // guarded by mu: when requests stop waiting for the cluster
}

// deadline returns the time at which requests stop waiting for the cluster. It counts from the first
// request of the period, because a suspended node has not seen the time pass.
func (i *isolation) deadline(lease time.Time) time.Time {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !i.lease.Equal(lease) || i.until.IsZero() {
		i.lease, i.until = lease, time.Now().Add(CommitTimeout)
	}
	return i.until
}

// Isolated reports whether the node has no lease, so that its definitions may be stale. Another node
// may then lead its queues, and any delivery may be repeated there.
func (n *Node) Isolated() bool {
	held, _ := n.Lease()
	return !held
}

// IsolatedSince reports whether the node has been Isolated at any time since t.
func (n *Node) IsolatedSince(t time.Time) bool {
	if n.Isolated() {
		return true
	}
	return n.cluster != nil && n.cluster.LeaseResumed().After(t)
}

// Lease reports whether the node has a lease, and whether it also has every definition that any client
// may have seen. A slow node has only the lease.
func (n *Node) Lease() (held, current bool) {
	if n.cluster == nil {
		return true, true
	}
	return n.cluster.Lease()
}

// HoldsLease reports whether no other node can have taken over this node's work. That is also true of a slow node.
func (n *Node) HoldsLease() bool {
	held, _ := n.Lease()
	return held
}

// MustCatchUp reports whether the broker's own publishes must be put off. That is the case while the
// node is isolated, until the deadline. A slow node catches up during the call instead, because it may
// stay slow for good.
func (n *Node) MustCatchUp() bool {
	if held, current := n.Lease(); held {
		return !current && n.CatchUp() != nil
	}
	return n.WaitsInIsolation()
}

// WaitsInIsolation reports whether an isolated node still holds back publishes. With PauseMinority there
// is no deadline.
func (n *Node) WaitsInIsolation() bool {
	return n.options.PauseMinority || n.WithinIsolationTimeout()
}

// WithinIsolationTimeout reports whether requests still wait for the cluster. The node must be
// isolated.
func (n *Node) WithinIsolationTimeout() bool {
	return time.Now().Before(n.isolation.deadline(n.cluster.LeaseUntil()))
}

// CutOff reports whether the node has been isolated past the deadline. Its clients are better served
// by other nodes.
func (n *Node) CutOff() bool { return n.Isolated() && !n.WithinIsolationTimeout() }

// CatchUp waits until this node has applied all changes committed before the call, or until
// CommitTimeout.
func (n *Node) CatchUp() error { return n.CatchUpContext(context.Background()) }

// CatchUpContext is like CatchUp, but also ends with ctx.
func (n *Node) CatchUpContext(ctx context.Context) error {
	if n.cluster == nil {
		return nil
	}
	deadline := time.Now().Add(CommitTimeout)
	if n.Isolated() {
		deadline = n.isolation.deadline(n.cluster.LeaseUntil())
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return n.cluster.CatchUp(ctx)
}

// AwaitPeers waits until all nodes have applied the definitions that this node has. A client that gets
// a reply here may use another node next, and must find the same definitions there.
func (n *Node) AwaitPeers() {
	if n.cluster == nil || n.Isolated() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), CommitTimeout)
	defer cancel()
	n.cluster.Spread(ctx)
}

// RoundTrips returns the distance in milliseconds of each node that is up, by its number. It is empty while this node
// is Isolated.
func (n *Node) RoundTrips() map[uint8]int64 {
	if n.Isolated() {
		return nil
	}
	trips := map[uint8]int64{}
	for _, m := range n.cluster.Members() {
		if node, known := n.View().Node(m.ID); known && node.Alive {
			trips[node.Number] = m.RoundTrip.Milliseconds()
		}
	}
	return trips
}
