package peer

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// IsUp reports whether the cluster considers a node alive.
func IsUp(view *meta.View, id string) bool {
	other, known := view.Node(id)
	return known && other.Alive
}

// NameOf returns the display name of a node, or its ID if it has none.
func (n *Node) NameOf(id string) string {
	view := n.View()
	if other, ok := view.Node(id); ok {
		return view.NameOf(other)
	}
	return id
}

// ProcessOf returns the latest process of a node that this node knows of, or 0.
func (n *Node) ProcessOf(node string) uint64 {
	if other, known := n.View().Node(node); known {
		return other.Process
	}
	return 0
}

// Process identifies one run of a node. Its field names are sent to other nodes.
type Process struct {
	Node    string
	Process uint64
}

// Members returns the members of the cluster, or nil on a single node.
func (n *Node) Members() []cluster.Member {
	if n.Single() {
		return nil
	}
	return n.cluster.Members()
}

// Member returns the member with the given ID, or the zero value.
func (n *Node) Member(id string) cluster.Member {
	members := n.cluster.Members()
	if i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == id }); i >= 0 {
		return members[i]
	}
	return cluster.Member{}
}

// UnreachableNodes returns the names of the nodes that the cluster considers up but that this node
// cannot reach.
func (n *Node) UnreachableNodes() (names []string) {
	if n.cluster == nil {
		return nil
	}
	for _, m := range n.cluster.Members() {
		if m.Present && !m.Self && !m.Heard {
			names = append(names, m.Name)
		}
	}
	return names
}

const (
	// plannedNodesTimeout limits AwaitPlannedNodes, because a listed node may never start.
	plannedNodesTimeout = 10 * time.Second
	// plannedNodesPause is the time between two checks of AwaitPlannedNodes.
	plannedNodesPause = 20 * time.Millisecond
)

// AwaitPlannedNodes waits until the nodes that start together with this one have registered. A queue
// is placed once, on the nodes that the cluster has at that moment, so the first node of a new cluster
// would otherwise lead every queue of a definitions file.
func (n *Node) AwaitPlannedNodes() {
	if n.cluster == nil {
		return
	}
	ctx, cancel := context.WithTimeout(n.ending, plannedNodesTimeout)
	defer cancel()
	for planned := n.cluster.PlannedSize(ctx); ; {
		nodes := len(slices.Collect(n.View().Nodes()))
		if nodes >= planned {
			return
		}
		select {
		case <-time.After(plannedNodesPause):
		case <-ctx.Done():
			n.Log().Info("some nodes have not joined yet: the queues of the definitions file are placed without them",
				slog.Int("nodes", nodes), slog.Int("expected", planned))
			return
		}
	}
}

// Self returns this node's process.
func (n *Node) Self() Process { return Process{n.id, n.ProcessOf(n.id)} }

// LeadsCluster reports whether this member is the Raft leader.
func (n *Node) LeadsCluster() bool { return n.Member(n.id).Leader }
