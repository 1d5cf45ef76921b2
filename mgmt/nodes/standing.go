package nodes

import (
	"slices"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// Standing is a node's role and load in the cluster.
type Standing struct {
	cluster.Member
	meta.Share
	Draining, Leaving bool     // see meta.Node
	Needed            bool     // losing it would cost the cluster its majority
	Standalone        bool     // it is in no cluster
	HoldsDelayed      bool     // delayed exchanges hold messages on it, which no other node has
	HeldAlone         []string // see broker.HeldAlone
	WaitsFor          []string // if it is leaving, why InSync is not 0 yet

	// Stalled counts, for a node that is down, the queues that have a replica on it and a leader, but cannot confirm.
	Stalled int
	// State is the node's answer during an outage. Present is then false for a node that is silent or starting.
	State cluster.NodeState
	// IfLost is set by Group.Forecast.
	IfLost Loss
}

// Group is the state of the cluster as this node sees it.
type Group struct {
	Nodes  []Standing // sorted by name
	Status cluster.Status
	Queues int // in the whole cluster
	Down   int // queues that are waiting for a node

	Stalled int             // queues that have a leader, but cannot confirm until a node is back
	Outage  *cluster.Outage // nil unless this node has found that there is no leader

	// Unprotected counts the queues with at most one running replica in sync. It is set by Forecast.
	Unprotected int
}

// Standings returns the state of the cluster without asking other nodes. A standalone node is shown as
// its own leader.
func Standings(b *broker.Broker) Group {
	view, group := b.Definitions(), b.Cluster()
	all := view.Counts().Queues
	if group == nil {
		return Group{Queues: all, Status: cluster.Status{Leader: b.ID()}, Nodes: []Standing{{
			Member: cluster.Member{
				ID: b.ID(), Name: b.NodeName(), Version: b.Version(), Self: true, Leader: true, Voter: true, Present: true, Since: b.Started(),
			},
			Share: meta.Share{Leads: all, InSync: all, Alone: all}, Needed: true, Standalone: true, HoldsDelayed: b.Delayed() > 0,
		}}}
	}
	g := Group{Status: group.Status(), Queues: all, Down: all, Outage: outageOf(b)}
	shares := view.Shares()
	voters, present := 0, 0
	for _, m := range group.Members() {
		s := Standing{Member: m, HoldsDelayed: view.HoldsDelayed(m.ID), HeldAlone: broker.HeldAlone(view, m.ID)}
		n, known := view.Node(m.ID)
		if known {
			s.Share, s.Draining, s.Leaving = shares[n.Number], n.Draining, n.Leaving
		}
		if s.Leaving {
			d := view.Departure(n)
			s.InSync, s.WaitsFor = d.Needed, d.WaitsFor // operators wait for 0 before they stop the node
		}
		if g.Outage != nil {
			s.observe(g.Outage)
		}
		if s.Voter {
			voters++
			if s.Present {
				present++
			}
		}
		if g.Outage == nil || (s.Present && !b.Paused()) {
			g.Down -= s.Leads
		}
		g.Nodes = append(g.Nodes, s)
	}
	for i := range g.Nodes {
		s := &g.Nodes[i]
		s.Needed = s.Voter && s.Present && present-1 <= voters/2
	}
	g.countAffected(view)
	return g
}

// observe replaces what the definitions say about a node with what this node has found out since it lost the majority.
func (s *Standing) observe(outage *cluster.Outage) {
	s.State = outage.States[s.ID]
	if s.Present && outage.Absent(s.ID) {
		s.Present, s.Since = false, time.Time{}
	}
}

// countAffected sets Stalled, and corrects Alone during an outage. It visits the queues only if a node is down.
func (g *Group) countAffected(view *meta.View) {
	if !slices.ContainsFunc(g.Nodes, func(s Standing) bool { return !s.Present }) {
		return
	}
	up := upNodes(view, g.Outage)
	var stalled, alone [meta.MaxNodes + 1]int
	for p := range view.Placements() {
		if up.Has(p.Leader) && p.InSync&^up != 0 && cannotConfirm(view, p.Queue, g.Outage) {
			g.Stalled++
			for number := range (p.InSync &^ up).All() {
				stalled[number]++
			}
		}
		for number := range p.InSync.All() {
			isAwaited := !up.Has(number) && (number == p.Leader || p.Leader == 0) // without a majority, no queue leaves its leader
			if isAwaited || p.InSync&up == meta.Nodes(number) {
				alone[number]++
			}
		}
	}
	for i := range g.Nodes {
		s := &g.Nodes[i]
		n, known := view.Node(s.ID)
		if !known {
			continue
		}
		s.Stalled = stalled[n.Number]
		if g.Outage != nil {
			s.Alone = alone[n.Number]
		}
	}
}
