package nodes

import (
	"cmp"
	"slices"

	"amqpd/internal/cluster/meta"
)

// Effect is what an operation on nodes does to a queue. Worse effects have lower values.
type Effect uint8

// The effects.
const (
	Deleted       Effect = iota // the queue is deleted with its messages
	Unavailable                 // no client can use it
	Unconfirmed                 // too few replicas are in sync to confirm a publish
	FewerReplicas               // no other node takes over a replica
	Moves                       // a replica is copied to another node
	NewLeader                   // an in-sync replica becomes the leader
	unaffected
)

// Effects has the names of the effects.
var Effects = [unaffected]string{"deleted", "unavailable", "unconfirmed", "fewer_replicas", "moves", "new_leader"}

// Change is the effect on one queue.
type Change struct {
	*meta.Queue
	Effect Effect
	// Reason says why a queue is deleted or unavailable: "exclusive", "no_replicas", "not_in_sync" if
	// no other replica is in sync and up, or "cannot_move" if it has no replicas and no other node may
	// take it.
	Reason string
}

// Load is the number of queues that a node leads and has replicas of, before and after an operation.
type Load struct {
	Node                    string
	Leaders, LeadersAfter   int
	Replicas, ReplicasAfter int
}

// Preview is the predicted outcome of an operation on nodes.
type Preview struct {
	Changes []Change // worst first, then by virtual host and name
	Loads   []Load   // by node name
}

// Operation is a change of the cluster whose outcome is to be predicted.
type Operation struct {
	Command meta.Command
	Stops   *meta.Node // a node that is stopped once the replicas and leaders have moved, or nil
	Spreads bool       // the node that stops then hands over its leaders; without such a node, all nodes balance their leaders

	// LosesMajority says that the cluster has no majority after the stop. The stopped node may then stay in the in-sync set
	// of its queues, whose leaders wait for it.
	LosesMajority bool
}

// Predict applies an operation to a scratch copy of the definitions and compares the placements. It
// assumes that every move completes.
func Predict(before *meta.View, o Operation) Preview {
	after := before.After(o.Command)
	f := forecast{before: before, after: after, losesMajority: o.LosesMajority}
	for n := range after.Nodes() {
		switch {
		case o.Stops != nil && n.ID == o.Stops.ID:
			f.stops = meta.Nodes(n.Number)
			f.movable = movableQueues(before, n.ID)
		case n.Alive:
			f.up |= meta.Nodes(n.Number)
		}
	}
	for n := range before.Nodes() {
		if n.StandsIn {
			f.standIns |= meta.Nodes(n.Number)
		}
	}
	if o.Spreads {
		f.leaders = after.LeadMoves()
	}
	var p Preview
	var loads [meta.MaxNodes + 1]Load
	for old := range before.Placements() {
		q, _ := before.QueueByID(old.Queue)
		change, leader, target := f.outcome(q, old)
		if change.Effect != unaffected {
			p.Changes = append(p.Changes, change)
		}
		loads[old.Leader].Leaders++
		loads[leader].LeadersAfter++
		for number := range old.Target.All() {
			loads[number].Replicas++
		}
		for number := range target.All() {
			loads[number].ReplicasAfter++
		}
	}
	for n := range before.Nodes() {
		if n.Name != "" {
			loads[n.Number].Node = n.Name
			p.Loads = append(p.Loads, loads[n.Number])
		}
	}
	slices.SortFunc(p.Loads, func(a, b Load) int { return cmp.Compare(a.Node, b.Node) })
	slices.SortFunc(p.Changes, func(a, b Change) int {
		return cmp.Or(cmp.Compare(a.Effect, b.Effect), cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Name, b.Name))
	})
	return p
}

// movableQueues returns the IDs of the queues without replicas that could be moved off a node.
func movableQueues(view *meta.View, node string) map[uint64]bool {
	ids := map[uint64]bool{}
	for _, move := range view.MovesOff(node) {
		ids[move.(meta.PlaceQueue).ID] = true
	}
	return ids
}

// forecast holds what the outcomes of all queues depend on.
type forecast struct {
	before, after *meta.View
	up, stops     meta.NodeSet     // the nodes that stay up, and the one that stops
	standIns      meta.NodeSet     // the nodes whose replicas the preview of their leave has already counted as gone
	movable       map[uint64]bool  // see movableQueues
	leaders       map[uint64]uint8 // planned handovers, by queue ID
	losesMajority bool             // see Operation
}

// outcome returns the effect on a queue, and its leader and the nodes of its replicas afterwards.
func (f *forecast) outcome(q *meta.Queue, old *meta.Placement) (c Change, leader uint8, target meta.NodeSet) {
	p, kept := f.after.Placement(q.ID)
	if !kept {
		return Change{q, Deleted, f.reason(q, old)}, 0, 0
	}
	// A replica that is copied to another node is in sync before the one that it replaces is removed.
	leaves := p.InSync&^p.Target&f.stops != 0 && p.Target&f.up != 0
	moves := p.Leader != 0 && (leaves || p.Target&^old.Target&f.up != 0)
	ready := p.InSync & f.up
	if moves {
		ready = p.Target & f.up
	}
	leader = p.Leader
	if f.stops == 0 || f.stops.Has(leader) { // a drain leaves the leaders on the other nodes where they are
		leader = cmp.Or(f.leaders[q.ID], leader)
	}
	if !ready.Has(leader) {
		leader = first(ready)
	}
	c = Change{Queue: q, Effect: unaffected}
	switch hit := old.InSync&f.stops != 0; {
	case hit && ready == 0 && !q.Durable, hit && q.Exclusive:
		c.Effect, c.Reason = Deleted, f.reason(q, old)
	case hit && ready == 0:
		c.Effect, c.Reason = Unavailable, f.reason(q, old)
	case hit && ready.Len() < int(p.Min), hit && f.losesMajority && p.Target&f.stops != 0:
		c.Effect = Unconfirmed
	case (p.Target &^ f.standIns).Len() < (old.Target &^ f.standIns).Len():
		c.Effect = FewerReplicas
	case moves:
		c.Effect = Moves
	case leader != old.Leader:
		c.Effect = NewLeader
	}
	return c, leader, p.Target
}

// reason returns Change.Reason for a queue that depends on one node.
func (f *forecast) reason(q *meta.Queue, p *meta.Placement) string {
	switch {
	case q.Exclusive:
		return "exclusive"
	case (p.InSync | p.Target).Len() > 1:
		return "not_in_sync"
	case f.stops != 0 && !f.movable[q.ID]:
		return "cannot_move"
	}
	return "no_replicas"
}

// first returns the lowest node number in s, or 0.
func first(s meta.NodeSet) uint8 {
	for number := range s.All() {
		return number
	}
	return 0
}
