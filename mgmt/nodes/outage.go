package nodes

import (
	"slices"

	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// The definitions say which nodes are up, but they cannot change without a majority. During an outage this package therefore
// treats a node as down if it does not answer, or has restarted and waits. Its queues do not fail over, unlike those of a node
// that the cluster has declared down.

// outageOf returns what a node knows about the loss of its majority, or nil.
func outageOf(b *broker.Broker) *cluster.Outage {
	if c := b.Cluster(); c != nil {
		return c.Outage()
	}
	return nil
}

// Outage returns what this node knows about the loss of its majority, or nil.
func (a *All) Outage() *cluster.Outage { return outageOf(a.own) }

// isUp reports whether a node serves clients, as far as this node can tell. outage may be nil.
func isUp(n *meta.Node, outage *cluster.Outage) bool { return n.Alive && !outage.Absent(n.ID) }

// upNodes returns the nodes for which isUp holds.
func upNodes(view *meta.View, outage *cluster.Outage) (up meta.NodeSet) {
	for n := range view.Nodes() {
		if isUp(n, outage) {
			up |= meta.Nodes(n.Number)
		}
	}
	return up
}

// cannotConfirm reports whether a replicated queue confirms no message. During an outage no replica can leave the in-sync
// set, so the leader waits for every one of them.
func cannotConfirm(view *meta.View, queue uint64, outage *cluster.Outage) bool {
	if view.Minority(queue) {
		return true
	}
	if outage == nil {
		return false
	}
	p, placed := view.Placement(queue)
	return placed && p.InSync.Len() > 1 && p.InSync&^upNodes(view, outage) != 0
}

// IsCutOff reports whether an outage keeps this node's clients from the leader of a queue. A paused node serves no queue.
func (a *All) IsCutOff(d *meta.Queue) bool {
	outage := a.Outage()
	if outage == nil {
		return false
	}
	leader, _, _ := a.own.Definitions().HomeOf(d.ID)
	return a.own.Paused() || (leader != nil && outage.Absent(leader.ID))
}

// withSilent adds the nodes that count as up but are silent to those that gossip does not reach, which notices that later.
func (a *All) withSilent(unheard []string) []string {
	outage := a.Outage()
	if outage == nil {
		return unheard
	}
	for n := range a.own.Definitions().Nodes() {
		if n.Alive && outage.States[n.ID] == cluster.NodeSilent {
			unheard = append(unheard, n.Name)
		}
	}
	slices.Sort(unheard)
	return slices.Compact(unheard)
}
