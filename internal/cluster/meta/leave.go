package meta

import (
	"slices"

	"amqpd/internal/policy"
)

// A leaving node's replicas move to other nodes. Where too few of those stay, the node stands in: it keeps its replica
// in Target until it is removed. However many nodes are told to leave, only a removal lowers a queue's number of replicas.

// LeaveNode sets a node's Draining, Leaving and StandsIn flags. A DrainNode without Leaving undoes it. It fails with
// ErrNotFound for an unknown node. Nodes propose LeaveKeepingMin instead, but stored Raft logs have this command.
type LeaveNode struct{ ID string }

func (c LeaveNode) code(k *coder) Command {
	k.str(&c.ID)
	return c
}

func (c LeaveNode) drain() DrainNode      { return DrainNode{ID: c.ID, Draining: true, Leaving: true} }
func (c LeaveNode) describe() Description { return c.drain().describe() }
func (c LeaveNode) apply(t *txn) error    { return c.drain().set(t, true, false) }

// LeaveKeepingMin is a LeaveNode that also sets KeepsMin: the node lowers no Min that ha-min-in-sync has set.
type LeaveKeepingMin struct{ ID string }

func (c LeaveKeepingMin) code(k *coder) Command {
	k.str(&c.ID)
	return c
}

func (c LeaveKeepingMin) describe() Description { return LeaveNode(c).describe() }
func (c LeaveKeepingMin) apply(t *txn) error    { return LeaveNode(c).drain().set(t, true, true) }

// sparesOne reports whether a queue with the given stand-ins must confirm with one replica missing, as it does between
// the stop of one of them and its removal. A minimum that the user has set comes first.
func (t *txn) sparesOne(want replicaSpec, standIns NodeSet) bool {
	if want.minInSync != policy.MinInSyncDefault {
		standIns &^= t.nodes(func(n *Node) bool { return n.KeepsMin })
	}
	return standIns != 0
}

// standIns returns the leaving nodes that make up for the replicas which target lacks.
func (t *txn) standIns(p *Placement, want replicaSpec, target NodeSet) NodeSet {
	named := p.Wish.Named != ""
	among := t.nodes(func(n *Node) bool { return n.StandsIn && n.Name != "" && !n.Witness && (!named || p.Wish.names(n)) })
	count := want.count
	switch {
	case named:
		count = (want.named | among).Len()
	case count == MaxNodes: // "all nodes" asks for no number, so a large cluster needs no stand-in
		count = max(groupSize, want.minInSync)
	}
	return t.fill(p, target, count, among) &^ target
}

// Departure says what keeps a leaving node from being stopped.
type Departure struct {
	Needed   int      // its in-sync replicas that the cluster cannot do without yet; the table counts as one
	WaitsFor []string // why, in words for the operator; sorted
}

// Departure returns the progress of a node that is leaving.
func (v *View) Departure(n *Node) (d Departure) {
	t := begin(v) // a scratch transaction, which is never published
	alive, staying := t.alive(), t.nodes((*Node).eligible)
	waitFor := func(what string) {
		if !slices.Contains(d.WaitsFor, what) {
			d.WaitsFor = append(d.WaitsFor, what)
		}
	}
	var awaited NodeSet
	for p := range v.Placements() {
		if !p.InSync.Has(n.Number) {
			continue
		}
		q, _ := v.QueueByID(p.Queue)
		ready := p.InSync & alive &^ Nodes(n.Number)
		missing := p.Target &^ ready &^ Nodes(n.Number)
		standsIn := p.Target.Has(n.Number)
		if standsIn && ready.Len() >= int(p.Min) { // the queue does not need the other stand-ins
			missing &= staying
		}
		switch {
		case q.Exclusive:
			waitFor("the clients of its exclusive queues to disconnect")
		case p.Target&staying == 0:
			waitFor("a node that can take its queues")
		case standsIn && n.KeepsMin && (p.Target&staying).Len() < min(int(p.Wish.MinInSync), p.Target.Len()):
			waitFor("a node that can take its replicas, or a lower ha-min-in-sync")
		case p.Leader == 0:
			waitFor("queues that are down")
		case missing != 0:
			awaited |= missing
		case !standsIn || p.Leader == n.Number:
			waitFor("the handover of its queues")
		default:
			continue
		}
		d.Needed++
	}
	for number := range awaited.All() {
		other, _ := v.NodeNumbered(number)
		if other.Alive {
			waitFor("the replicas on " + other.Name + " to catch up")
		} else {
			waitFor(v.NameOf(other) + " to be started or removed")
		}
	}
	if v.HoldsTableAlone(n.ID) {
		d.Needed++
		waitFor("another node to have its retained messages, sessions and wills")
	}
	slices.Sort(d.WaitsFor)
	return d
}
