package findings

import (
	"cmp"
	"fmt"
	"strings"

	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/nodes"
)

func isDown(c *nodes.Copy) bool { return !c.Alive }

// lacksLeader reports whether no running node leads the queue. The API shows a quorum queue or stream in that situation as
// "leaderless", or as "minority" while the cluster has no majority.
func (q *Queue) lacksLeader() bool {
	return q.Condition == "down" || q.Condition == "leaderless" || (q.Condition == "minority" && q.State == "down")
}

// asksForReplicas reports whether the queue's type, arguments or policy give it replicas. A queue without any still lists two
// nodes after its node was replaced: the lost one, and the empty one that is to take its place.
func (q *Queue) asksForReplicas() bool {
	_, replicated := q.Arguments.Get(meta.ReplicatedArgument)
	return q.Kind != "classic" || replicated || q.MirroredByDefault || q.settings().HAMode != ""
}

// forceLeadEmpty is the way back for a queue without replicas whose node does not return.
const forceLeadEmpty = "bring the queue back empty, with its bindings, by “amqpd queue promote QUEUE NODE”"

func queueDown(q *Queue) *Finding {
	if !q.lacksLeader() {
		return nil
	}
	if q.NoMajority {
		return queueInOutage(q, kindQueueDown, "The queue is down")
	}
	f := kindQueueDown.found(Critical, "The queue is down", "")
	lost := q.Replicas.Names(func(c *nodes.Copy) bool { return c.Lost })
	inSync := q.Replicas.Names(func(c *nodes.Copy) bool { return c.InSync })
	restored := q.Replicas.Names(func(c *nodes.Copy) bool { return c.Outdated })
	switch {
	case len(q.Replicas) > 1 && len(lost) > 0 && q.asksForReplicas():
		f.Advice = "Its only in-sync replica was lost with " + lost[0] + ", which has been replaced. " +
			"The other replicas may still have some or all of its messages. The queue’s page and “amqpd queue promote QUEUE --dry-run” show what each holds. " +
			"An administrator can force-promote the best one, which brings the queue back with its bindings."
	case len(q.Replicas) > 1 && len(restored) > 0:
		f.Advice = "Its only in-sync replica, on " + restored[0] + ", was restored from an older copy, so another replica may have more. " +
			"Start the nodes that are down. If the queue stays down, an administrator can force-promote the best running replica, " +
			"on the queue’s page or with “amqpd queue promote”."
	case len(q.Replicas) > 1 && len(inSync) > 0 && len(lost) == 0:
		f.Advice = "No client can use it until " + strings.Join(inSync, " or ") + " is back, because no other replica has all messages. " +
			"If that is not possible, an administrator can force-promote the best running replica, on the queue’s page or with “amqpd queue promote”."
	case len(lost) > 0:
		f.Advice = "Its only replica was lost with " + lost[0] + ", which has been replaced. Delete the queue, or " + forceLeadEmpty + "."
	case q.Exclusive || !q.Durable:
		f.Advice = "No client can use it. Its node " + q.Node + " is stopped or unreachable. The queue is " + either(q.Exclusive, "exclusive", "not durable") +
			", so it is deleted if the node has stopped, or stays silent for cluster-net-ticktime."
	default:
		f.Advice = "No client can use it. Its node " + q.Node + " is stopped or unreachable, and no other node has its messages. " +
			"The queue recovers when the node is back. If the node is gone for good, an administrator can " + forceLeadEmpty + ", " +
			"or remove the node from the cluster, which deletes the queue."
	}
	f.lacksNode = len(lost) == 0
	return f
}

func minority(q *Queue) *Finding {
	if q.Condition != "minority" || q.lacksLeader() {
		return nil
	}
	ready := q.Replicas.Names(func(c *nodes.Copy) bool { return c.Alive && c.InSync })
	down := q.Replicas.Names(isDown)
	summary := fmt.Sprintf("Publishes are not confirmed: %d of %s in sync", len(ready), plural(len(q.Replicas), "replica"))
	if q.NoMajority {
		return queueInOutage(q, kindMinority, summary)
	}
	f := kindMinority.found(Critical, summary,
		"Publishers wait until more replicas are in sync. "+either(len(down) > 0, "Start "+listed(down)+".", "They catch up automatically."))
	f.lacksNode = len(down) > 0
	return f
}

func replicasBehind(q *Queue) *Finding {
	behind := q.Replicas.Names(func(c *nodes.Copy) bool { return c.Alive && !c.InSync })
	if len(behind) == 0 || q.lacksLeader() { // without a leader, no replica catches up
		return nil
	}
	if q.NoMajority {
		return kindReplicasBehind.found(Warning, "Not in sync: "+listed(behind), "No replica can get in sync until the cluster has a majority.")
	}
	return kindReplicasBehind.found(Warning, "Not in sync: "+listed(behind), either(q.settings().HASyncMode == "manual",
		"They cannot take over until they have all messages. Synchronise the queue, or wait until the older messages are consumed.",
		"They cannot take over until they have caught up, which is automatic. If it takes long, check their disks and network."))
}

func replicasDown(q *Queue) *Finding {
	down := q.Replicas.Names(isDown)
	if len(down) == 0 || q.lacksLeader() || q.Condition == "minority" {
		return nil
	}
	return kindReplicasDown.found(Warning, "Replicas down: "+listed(down), "The queue keeps working with fewer replicas. Start the nodes that are down.")
}

// Since returns when this node first saw one of the queue's findings, or 0 if it cannot tell. reported looks up a finding of
// the last report. A report leaves out what a node's failure explains, so such a finding dates from that failure.
func (q *Queue) Since(f *Finding, reported func(Key) *Finding) (since int64) {
	if known := reported(f.Key); known != nil {
		return known.Since
	}
	if f.Kind != kindReplicasDown && !f.lacksNode {
		return 0
	}
	for _, node := range q.Replicas.Names(isDown) {
		if down := reported(Key{Kind: kindNodeDown, Node: node}); down != nil {
			since = min(cmp.Or(since, down.Since), down.Since)
		}
	}
	return since
}

func unreadable(q *Queue) *Finding {
	if q.ReadError == "" {
		return nil
	}
	_, cause, wrapped := strings.Cut(q.ReadError, "cannot be read now: ")
	return kindUnreadable.found(Critical, q.Node+" cannot read this queue’s next message: "+either(wrapped, cause, q.ReadError),
		"The messages are kept. The node tries again every second, and then delivers them in order. "+
			"Check the volume, the kernel log and the limit on open files.")
}

func paused(q *Queue) *Finding {
	if q.Condition != "paused" {
		return nil
	}
	return kindPaused.found(Warning, "Deliveries are paused", "Consumers get nothing, while publishing, expiry and limits go on. Resume the queue on its page.")
}

// cannotDeliver reports whether the broker itself keeps messages from the consumers.
func (q *Queue) cannotDeliver() bool {
	return q.Condition == "paused" || q.Condition == "minority" || q.Condition == "leaderless" || q.ReadError != ""
}
