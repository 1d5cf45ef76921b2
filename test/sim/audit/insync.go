package audit

import (
	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
)

// This file checks how nodes join and leave the in-sync set (replication.md §5).

// candidacy is a mirror's attempt to join.
type candidacy struct {
	node uint8  // 0 if there is none
	goal uint64 // the leader's end when it began
	old  bool   // it began before the leader's current step
}

// Nominates is called when a leader has decided whether a mirror that has caught up becomes the candidate. It
// returns does.
func (a *Auditor) Nominates(m *mirror.Leader, node uint8, now int64, does bool) bool {
	t := a.termOf(m)
	if t == nil {
		return does
	}
	t.checkProbation(node, now, does)
	if does {
		t.candidate = candidacy{node: node, goal: t.next()}
	}
	return does
}

// checkCandidate is called after a step, when the leader would confirm what is below next.
func (t *term) checkCandidate(next uint64) {
	c := t.candidate
	if c.node == 0 {
		return
	}
	if t.leader.SimCandidate() == c.node {
		t.candidate.old = true
		if c.old && next > max(t.promised, t.leader.SimHas(c.node).Next) {
			t.failf("confirms wait for a candidate", "not for node %d, below %#x", c.node, next)
		}
		return
	}
	t.candidate = candidacy{}
	if _, proposed := t.leader.SimAwaited(); t.loss == NoLoss {
		for r := range t.mirrors(proposed & meta.Nodes(c.node)) {
			t.checkStored("a candidate reaches the leader's end", r, c.goal)
		}
	}
}

// checkAdded is called when the controller has replaced a placement within the epoch.
func (t *term) checkAdded(before *meta.Placement) {
	if own, _ := t.leader.SimPlacement(); own.Version != before.Version {
		return
	}
	for node := range (t.placement.InSync &^ before.InSync).All() {
		if t.processes[node] > t.leader.SimAdded() {
			t.failf("only the process that has caught up joins", "node %d has restarted since", node)
		}
	}
}

// Recovers is called when a starting node loads its replica of a queue that it does not lead.
func (a *Auditor) Recovers(v *meta.View, node string, id uint64, lostData bool) {
	self, known := v.Node(node)
	p, placed := v.Placement(id)
	q := a.queues[id]
	if !known || !placed || q == nil || q.replicas[self.Number] == nil {
		return
	}
	if lostData && !a.damaged {
		q.failf("a crash damages no data", "node %d reports a loss", self.Number)
	}
	if lostData && p.InSync.Has(self.Number) && p.InSync.Len() > 1 {
		q.failf("a node that has lost data is out of sync", "not node %d", self.Number)
	}
}
