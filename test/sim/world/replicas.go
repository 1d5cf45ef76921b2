package world

import (
	"fmt"
	"math/bits"
	"strings"
	"time"

	"amqpd/internal/cluster/meta"
)

// replicaRecord is what the simulator has seen of a queue's replicas.
type replicaRecord struct {
	name       string
	placement  meta.Placement          // the newest on any node
	inSync     map[*node]bool          // by that placement
	lastInSync map[*node]time.Duration // when each node was last seen in sync
	wasOut     [maxNodes]bool          // by index: the node has been out of sync in this round
	heir       *node                   // the replica that was in sync last, after the only one in sync was lost
	lost       *node                   // a node that has lost its disk in this round, while others were in sync too
	namedOne   bool                    // at some time in this round, only one of the nodes that its policy names was a member

	// For a queue without consumers:
	backlog  map[uint64]uint64 // the entries that all its replicas had when the round began
	complete map[*node]bool    // the nodes that have them
	wanted   int               // the least number of replicas that it has had or should have had in this round
}

// definitions returns those of the first node that is ready, or else the last that were seen.
func (w *World) definitions() *meta.View {
	for _, n := range w.nodes {
		if n.broker != nil {
			w.lastView = n.broker.Definitions()
			break
		}
	}
	return w.lastView
}

// members returns the nodes of a set.
func (w *World) members(v *meta.View, set meta.NodeSet) (nodes []*node) {
	for _, n := range w.nodes {
		if m, known := v.NodeNamed(n.name()); known && set.Has(m.Number) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// leaderOf returns nil if a queue has no leader.
func (w *World) leaderOf(queue string) *node {
	v := w.definitions()
	q, exists := v.Queue("/", queue)
	if !exists {
		return nil
	}
	p, _ := v.Placement(q.ID)
	nodes := w.members(v, meta.Nodes(p.Leader))
	if len(nodes) == 0 {
		return nil
	}
	return nodes[0]
}

func (w *World) describe(v *meta.View, p *meta.Placement) string {
	return fmt.Sprintf("epoch %d, version %d, leader %v, in sync %v of %v, min %d",
		p.Epoch, p.Version, w.members(v, meta.Nodes(p.Leader)), w.members(v, p.InSync), w.members(v, p.Target), p.Min)
}

// observeReplicas updates the records from all running nodes.
func (w *World) observeReplicas() {
	for _, n := range w.nodes {
		if n.broker != nil && n.broker.Definitions() != n.observed {
			n.observed = n.broker.Definitions()
			w.observePlacements(n.observed)
		}
	}
	for id, r := range w.replicas {
		for _, n := range w.nodes {
			if r.inSync[n] {
				r.lastInSync[n] = w.now()
			} else {
				r.wasOut[n.index] = true
			}
			if n.broker == nil && r.inSync[n] && !w.round.has(losesDisk) {
				r.complete[n] = true // it may have filled while it starts, and is checked once it is ready
			}
			if r.backlog != nil && n.broker != nil {
				live, _ := w.seams.Replica(n.broker, id)
				r.complete[n] = lacking(live, r.backlog) == 0 || r.complete[n] && n.keptDown > 0 // a stopping node may have closed it
			}
		}
	}
}

func (w *World) observePlacements(v *meta.View) {
	for q := range v.AllQueues("/") {
		r := w.replicas[q.ID]
		if r == nil {
			r = &replicaRecord{name: q.Name, inSync: map[*node]bool{}, lastInSync: map[*node]time.Duration{}, complete: map[*node]bool{}}
			w.replicas[q.ID] = r
		}
		p, placed := v.Placement(q.ID)
		if !placed || p.Version <= r.placement.Version {
			continue
		}
		w.logf("  queue %s: %s", q.Name, w.describe(v, p))
		r.placement = *p
		r.namedOne = r.namedOne || namesOneMember(v, p)
		r.wanted = min(r.wanted, p.Target.Len())
		clear(r.inSync)
		for _, n := range w.members(v, p.InSync) {
			r.inSync[n] = true
		}
		// The others may leave the set before the cluster knows of the loss. No message may be missing then.
		if r.lost != nil && p.Min == 1 && len(r.inSync) == 0 {
			w.chooseHeir(r, r.lost)
		}
	}
}

// namesOneMember reports whether a queue's policy names nodes, and only one of those is a member of the cluster.
func namesOneMember(v *meta.View, p *meta.Placement) bool {
	named, members := strings.Fields(p.Wish.Named), 0
	for _, name := range named {
		if _, known := v.NodeNamed(name); known {
			members++
		}
	}
	return members == 1
}

// lacking counts the entries of want that a replica does not have.
func lacking(replica, want map[uint64]uint64) (n int) {
	for word, set := range want {
		n += bits.OnesCount64(set &^ replica[word])
	}
	return n
}

// recordBacklogs begins the records of a round. The cluster is healthy.
func (w *World) recordBacklogs() {
	for id, r := range w.replicas {
		*r = replicaRecord{name: r.name, inSync: map[*node]bool{}, lastInSync: r.lastInSync, complete: map[*node]bool{}}
		p, exists := w.definitions().Placement(id)
		if t := w.trafficNamed(r.name); !exists || t == nil || !t.backlog {
			continue
		}
		for _, n := range w.members(w.definitions(), p.InSync) {
			if n.broker == nil {
				continue
			}
			live, _ := w.seams.Replica(n.broker, id)
			if r.backlog == nil {
				r.backlog = live
			}
			for word := range r.backlog {
				r.backlog[word] &= live[word]
			}
			r.wanted++
		}
	}
	w.observePlacements(w.definitions())
	w.observeReplicas()
}

// chooseHeir selects the node that was in sync last, other than the one whose disk is lost.
func (w *World) chooseHeir(r *replicaRecord, lost *node) {
	for _, n := range w.nodes {
		if n != lost && (r.heir == nil || r.lastInSync[n] > r.lastInSync[r.heir]) {
			r.heir = n
		}
	}
}

// diskLost notes what the loss of a node's data may cost. That is nothing, except for the messages that a queue has
// confirmed while this node alone was in sync, as ha-min-in-sync 1 permits.
func (w *World) diskLost(lost *node) {
	for _, r := range w.replicas {
		r.complete[lost] = false
		if !r.inSync[lost] {
			continue
		}
		if len(r.inSync) > 1 {
			r.lost = lost
			continue
		}
		w.chooseHeir(r, lost)
		name, _, _ := strings.Cut(r.name, ".")
		if t := w.trafficNamed(name); t != nil && (t.oneDisk || t.unmirrored) {
			for _, m := range t.messages {
				m.mayBeLost = m.mayBeLost || t.unmirrored || m.confirmed == 0 || m.confirmed > r.lastInSync[r.heir]
			}
		}
	}
}

// hasLeft reports whether the node is leaving, and no queue needs it any more.
func (w *World) hasLeft(n *node) bool {
	v := w.definitions()
	m, known := v.NodeNamed(n.name())
	return known && m.Leaving && v.Departure(m).Needed == 0
}

// canDoWithout returns an error if a quorum queue needs the node, because its other replicas are far behind.
func (w *World) canDoWithout(leaving *node) error {
	const farBehind = 50 // entries
	w.observeReplicas()
	v := w.definitions()
	for q := range v.Queues("/") {
		r := w.replicas[q.ID]
		if q.Kind != "quorum" || !r.inSync[leaving] {
			continue
		}
		all, _ := w.seams.Replica(leaving.broker, q.ID)
		for _, leader := range w.members(v, meta.Nodes(r.placement.Leader)) {
			if leader.broker != nil { // a follower may still have what consumers have settled
				all, _ = w.seams.Replica(leader.broker, q.ID)
			}
		}
		others := 0
		for _, n := range w.members(v, r.placement.Target) {
			if n == leaving || n.broker == nil {
				continue
			}
			// One that has just dropped out was in sync when the command looked.
			live, _ := w.seams.Replica(n.broker, q.ID)
			if w.now()-r.lastInSync[n] < time.Second || lacking(live, all) < farBehind {
				others++
			}
		}
		if others < int(r.placement.Min) {
			return fmt.Errorf("%s needs %v: %s", q.Name, leaving, w.describe(v, &r.placement))
		}
	}
	return nil
}
