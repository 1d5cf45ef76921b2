package nodes

import "amqpd/internal/cluster/meta"

// Loss is what the sudden loss of a running node would do to the queues that have a leader now.
type Loss struct {
	Stopped       int  // queues that would have no leader
	Unconfirmed   int  // queues that would have a leader, but confirm no message
	LosesMajority bool // the cluster has a majority now, and would have none
}

// Forecast sets Unprotected, and IfLost of each running node. It visits every queue, so Standings leaves it to the
// callers that show the result.
//
// A failover needs a majority, and so does dropping a replica from the in-sync set. If the cluster would have no majority
// without a node, every queue that the node leads therefore stops, and every other queue that is in sync there waits for it.
func (g *Group) Forecast(view *meta.View) {
	if len(g.Nodes) == 1 && g.Nodes[0].Standalone {
		g.Unprotected = g.Queues
		return
	}
	var losses [meta.MaxNodes + 1]*Loss
	var noFailover meta.NodeSet
	for i := range g.Nodes {
		s := &g.Nodes[i]
		s.IfLost.LosesMajority = s.Needed && g.Outage == nil
		n, known := view.Node(s.ID)
		if !known {
			continue
		}
		losses[n.Number] = &s.IfLost
		if s.Needed || g.Outage != nil {
			noFailover |= meta.Nodes(n.Number)
		}
	}
	up := upNodes(view, g.Outage)
	for p := range view.Placements() {
		ready := p.InSync & up
		if ready.Len() <= 1 {
			g.Unprotected++
		}
		if !up.Has(p.Leader) {
			continue
		}
		for number := range ready.All() {
			switch loss := losses[number]; {
			case loss == nil:
			case ready.Len() == 1, noFailover.Has(number) && number == p.Leader:
				loss.Stopped++
			case noFailover.Has(number), ready.Len()-1 < int(p.Min):
				loss.Unconfirmed++
			}
		}
	}
}
