package mgmt

import (
	"slices"

	"amqpd/mgmt/jsonshape"
)

// lastKnownFields has the fields of last_known that a running queue has itself.
var lastKnownFields = slices.Concat(queueLengthFields(), jsonshape.Of[*queueRow]{{"message_stats", (*queueRow).messageStats}})

// lastKnown returns what a queue's leader has last reported, while the queue is down or that node does not answer. The
// counts appear only on request, so that no client takes them for current ones.
func (q *queueRow) lastKnown() value {
	if !q.shared.lastKnown || q.shared.all.IsReported(q.def.ID) {
		return missing
	}
	counts, at := q.shared.all.LastReport(q.def.ID)
	if at.IsZero() {
		return missing
	}
	last := &queueRow{def: q.def, shared: q.shared, state: new(*q.now())}
	last.state.QueueCounts = counts
	fields := obj(m("timestamp", unixMillis(at)))
	for _, f := range lastKnownFields {
		fields = append(fields, m(f.Key, f.Get(last)))
	}
	return of(fields)
}

// leaderChanges lists the queue's recent new leaders, oldest first. It is missing if there was none.
func (q *queueRow) leaderChanges() value {
	var changes []value
	for _, c := range q.shared.sampler.LeaderChanges(q.def.ID) {
		changes = append(changes, of(obj(m("timestamp", integer(c.At*1000)), m("node", str(c.Node)))))
	}
	if changes == nil {
		return missing
	}
	return list(changes...)
}

// hasLeader reports whether this node's clients can reach a leader of the queue.
func (q *queueRow) hasLeader() bool {
	_, led, placed := q.shared.all.Definitions().HomeOf(q.def.ID)
	return (led || !placed) && !q.shared.all.IsCutOff(q.def)
}

// isLeaderless reports whether the cluster has found no replica that may lead the queue. Such a queue waits for one of its
// nodes, or for a forced promotion. Without a majority of the cluster nothing can be promoted, so the answer is then false.
func (q *queueRow) isLeaderless() bool {
	_, led, placed := q.shared.all.Definitions().HomeOf(q.def.ID)
	return placed && !led && q.shared.all.Outage() == nil
}

// unavailable says why the queue has no leader, or is missing. The difference matters to a delete: the broker refuses it
// while the node with the messages may still return.
func (q *queueRow) unavailable() value {
	if q.hasLeader() {
		return missing
	}
	if _, lost := q.shared.all.Definitions().LostWith(q.def.ID); lost {
		return str("node_replaced")
	}
	return str("node_down")
}
