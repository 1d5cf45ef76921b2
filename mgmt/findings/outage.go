package findings

import (
	"amqpd/internal/cluster"
	"amqpd/mgmt/nodes"
)

// Without a majority no node is declared down and no queue fails over, so the usual advice about nodes and replicas would be
// false. This file has the findings that take its place.

const outageEffects = "Nothing can be declared, deleted or failed over, and a queue confirms messages only if all its in-sync replicas can be reached."

// PublicOutageAdvice is the advice about a lost majority for users who may not see the cluster's nodes.
const PublicOutageAdvice = outageEffects + " An administrator has to bring the missing nodes back."

// noMajority describes a cluster without a leader. outage is nil until the node has asked the other members.
func noMajority(outage *cluster.Outage, paused bool) *Finding {
	f := kindNoMajority.found(Critical, "The cluster has no leader", "The nodes may be electing one. Until then nothing can be declared, deleted or failed over.")
	f.publicAdvice = f.Advice
	if outage != nil {
		f.Summary, f.Advice, f.publicAdvice = outage.Summary, outage.Cause+" "+outage.Advice, PublicOutageAdvice
		f.Related = []Fact{{Text: outageEffects}}
	}
	if paused {
		f.Related = append(f.Related, Fact{Text: "This node refuses all clients meanwhile, because cluster-partition-handling is pause_minority."})
	}
	return f
}

// nodeAbsent describes a node that serves no clients while the cluster has no leader.
func nodeAbsent(n *nodes.Standing) *Finding {
	switch n.State {
	case cluster.NodeSilent:
		return kindNodeDown.found(Critical, n.Name+" does not answer", "It has stopped, or the network is cut. No other node can take over its queues without a majority.")
	case cluster.NodeRestored:
		return kindNodeDown.found(Critical, n.Name+" was restored, and waits for the other nodes", "It serves no clients until the cluster has a majority.")
	case cluster.NodeUnknown: // the roll call is not over, or the node's release does not tell
		return kindNodeDown.found(Critical, n.Name+" is down", "It can rejoin only when the cluster has a majority.")
	}
	return kindNodeDown.found(Critical, n.Name+" waits for a majority", "It runs, and rejoins when the cluster has a majority.")
}

// queueInOutage describes a queue that is down or cannot confirm while the cluster has no leader.
func queueInOutage(q *Queue, kind *Kind, summary string) *Finding {
	advice := "The queue cannot be used through this node until the cluster has a majority again."
	if missing := q.Replicas.Names(func(c *nodes.Copy) bool { return c.InSync && !c.Alive }); len(missing) > 0 {
		advice = "The queue waits for " + listed(missing) + ". While the cluster has no majority, no replica can be dropped or promoted."
	}
	f := kind.found(Critical, summary, advice)
	f.lacksNode = true
	return f
}
