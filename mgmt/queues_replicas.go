package mgmt

import (
	"cmp"
	"slices"

	"amqpd/internal/broker"
	"amqpd/mgmt/nodes"
)

// replicaDetails lists each replica and its lag, for a queue with more than one. It is an amqpd extension.
func (q *queueRow) replicaDetails() value { return q.replicaList(nil) }

// comparedReplicas is replicaDetails for a single queue. If that queue waits for a force promotion, the list also says what
// each running replica holds. That takes a request to every node, which a list of queues cannot afford.
func (q *queueRow) comparedReplicas() value { return q.replicaList(q.shared.all.Promotion(q.def)) }

func (q *queueRow) replicaList(promotion *broker.Promotion) value {
	copies := withFormerReplicas(q.replicas(), promotion)
	if len(copies) < 2 {
		return missing
	}
	shown := make([]value, len(copies))
	for i, c := range copies {
		behind, syncing := missing, missing
		if p, known := nodes.Progress(&q.now().QueueView, c.Node); known && !c.Silent {
			behind, syncing = integer(p.Behind), boolean(p.Syncing)
		}
		fields := obj(m("node", str(c.Node)), m("leader", boolean(c.Leads)), m("running", boolean(c.Alive)),
			m("in_sync", boolean(c.InSync)), m("wanted", boolean(c.Wanted)), m("lost", onlyTrue(c.Lost)), m("silent", onlyTrue(c.Silent)),
			m("messages_behind", behind), m("syncing", syncing))
		if promotion != nil && c.Alive {
			fields = append(fields, candidateFields(promotion, c.Node)...)
		}
		shown[i] = of(fields)
	}
	return list(shown...)
}

// withFormerReplicas adds the candidates that the queue's placement does not list. A node keeps its replica until a leader
// tells it to delete that, so a former replica may be the best one.
func withFormerReplicas(copies nodes.Copies, promotion *broker.Promotion) nodes.Copies {
	if promotion == nil {
		return copies
	}
	listed, all := copies.Names(nodes.Online), slices.Clone(copies)
	for i := range promotion.Candidates {
		c := &promotion.Candidates[i]
		if c.HasReplica() && !slices.Contains(listed, c.Node.Name) {
			all = append(all, nodes.Copy{Node: c.Node.Name, Alive: true})
		}
	}
	slices.SortStableFunc(all, func(a, b nodes.Copy) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

// candidateFields says what a node's replica holds, and what force_lead would do with that node.
func candidateFields(promotion *broker.Promotion, node string) (fields object) {
	c := promotion.Candidate(node)
	if c == nil {
		return nil
	}
	if c.Answered {
		fields = append(fields, m("messages", integer(c.Messages)))
	}
	verdict := "equal"
	switch best := promotion.Best(); {
	case !c.Answered:
		verdict = "no_answer"
	case best == nil:
		verdict = "not_compared"
	case c == best:
		verdict = "best"
	case promotion.IsBehind(c):
		verdict = "behind"
	case promotion.Differs(c):
		verdict = "differs"
	}
	fields = append(fields, m("candidate", str(verdict)))
	var setAside []string
	for _, n := range promotion.SetAside(c) {
		setAside = append(setAside, n.Name)
	}
	if setAside != nil && (verdict == "best" || verdict == "equal") {
		fields = append(fields, m("sets_aside", strs(setAside)))
	}
	return fields
}
