package replicarepair

import (
	"log/slog"
	"slices"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

const (
	// replaceAfter is how long a node must be down before queues with a fixed replica count get a
	// replacement replica.
	replaceAfter = time.Minute
	// promoteAfter is how long a queue waits for an in-sync replica before an unsynced one is
	// promoted, if its policy allows that.
	promoteAfter = 10 * time.Second
	// replicaEndsTimeout limits a request to ServiceReplicaEnds.
	replicaEndsTimeout = 3 * time.Second
)

// Host is the broker.
type Host interface {
	// Apply commits a command, and logs a failure.
	Apply(c meta.Command)
	// Settings returns the settings of a queue, or false if it does not exist.
	Settings(queue uint64) (policy.Settings, bool)
	// ReplicaEnds returns, by queue ID, the next sequence number of each local replica.
	ReplicaEnds(queues []uint64) map[uint64]uint64
	// ReplicaContents describes the local replica of a queue that this node does not lead.
	ReplicaContents(queue uint64) Contents
}

// Healer is used by one goroutine.
type Healer struct {
	node    *peer.Node
	host    Host
	waiting map[uint64]time.Time // by queue ID: when this node first saw it without a leader
	warned  time.Time            // when compareOutdated last logged that queues wait
}

// New returns a healer that has seen no queue wait yet.
func New(node *peer.Node, host Host) *Healer { return &Healer{node: node, host: host} }

// Serve answers the questions of the Raft leader's healer, and those of Compare.
func Serve(node *peer.Node, host Host) {
	peer.Answer(node, ServiceReplicaEnds, replicaEndsTimeout, host.ReplicaEnds)
	peer.Answer(node, serviceContents, replicaEndsTimeout, host.ReplicaContents)
}

// Check makes the repairs that are due. The Raft leader calls it periodically.
func (h *Healer) Check(members []cluster.Member) {
	h.replaceNodes(members)
	h.expireLost()
	for _, c := range slices.Concat(h.node.View().ForgetLost(), h.node.View().EndVoidBypasses()) {
		h.host.Apply(c)
	}
	h.compareOutdated()
	h.promote()
}

// Reset forgets how long queues have waited, because this node is not the Raft leader.
func (h *Healer) Reset() { h.waiting = nil }

// ServiceReplicaEnds reports how far a node's replicas reach.
const ServiceReplicaEnds = "copies"

// replaceNodes moves replicas away from nodes that have been down for replaceAfter.
func (h *Healer) replaceNodes(members []cluster.Member) {
	for _, m := range members {
		n, known := h.node.View().Node(m.ID)
		if m.Present || !known || n.Alive || n.Replaced || m.Unchanged() < replaceAfter {
			continue
		}
		h.node.Log().Info("node is still down: placing replacement replicas on other nodes", slog.String("node", n.Name))
		h.host.Apply(meta.ReplaceNode{ID: m.ID})
	}
}

// expireLost ends the exclusive and non-durable queues of each node whose name a new one has taken. The Raft leader
// expires only its members, and a node can be replaced before that happens.
func (h *Healer) expireLost() {
	view := h.node.View()
	for n := range view.Nodes() {
		if n.Name == "" && view.HoldsTransient(n.ID, n.Process) {
			h.host.Apply(meta.ExpireNode{ID: n.ID, Process: n.Process})
		}
	}
}

// promote makes an unsynced replica the leader of each leaderless queue whose policy allows that.
func (h *Healer) promote() {
	view, now := h.node.View(), time.Now()
	if view.Waiting() == 0 {
		h.waiting = nil
		return
	}
	before := h.waiting
	h.waiting = map[uint64]time.Time{}
	var due []*meta.Placement
	for p := range view.Placements() {
		if p.Leader != 0 || p.Outdated {
			continue
		}
		since, known := before[p.Queue]
		if !known {
			since = now
		}
		h.waiting[p.Queue] = since
		if now.Sub(since) >= promoteAfter && h.mayPromoteUnsynced(view, p) {
			due = append(due, p)
		}
	}
	if len(due) == 0 {
		return
	}
	best := h.mostComplete(view, due)
	for _, p := range due {
		to, some := best[p.Queue]
		q, there := view.QueueByID(p.Queue)
		if !some || !there {
			continue
		}
		h.node.Log().Warn("promoting an unsynced replica, as the queue's policy allows: the messages that it lacks are lost",
			slog.String("vhost", q.Vhost), slog.String("queue", q.Name), slog.String("node", to))
		h.host.Apply(meta.ForceLead{Vhost: q.Vhost, Name: q.Name, ID: q.ID, To: to})
	}
}

// mayPromoteUnsynced reports whether a queue's policy allows an unsynced replica to become leader.
func (h *Healer) mayPromoteUnsynced(view *meta.View, p *meta.Placement) bool {
	s, known := h.host.Settings(p.Queue)
	if !known {
		return false
	}
	for number := range p.InSync.All() {
		if n, there := view.NodeNumbered(number); there && n.Draining {
			return s.HAPromoteOnShutdown == "always"
		}
	}
	return s.HAPromoteOnFailure == "always"
}

// mostComplete returns, by queue ID, the name of the live node whose replica reaches furthest.
func (h *Healer) mostComplete(view *meta.View, queues []*meta.Placement) map[uint64]string {
	best, ends := map[uint64]string{}, map[uint64]uint64{}
	for n := range view.Nodes() {
		if !n.Alive || n.Witness {
			continue
		}
		var ids []uint64
		for _, p := range queues {
			if p.Target.Has(n.Number) {
				ids = append(ids, p.Queue)
			}
		}
		if len(ids) == 0 {
			continue
		}
		has, err := h.askReplicaEnds(n.ID, ids)
		if err != nil {
			h.node.Log().Warn("could not get the replica positions of a node", slog.String("node", n.Name), slog.Any("error", err))
		}
		for queue, end := range has {
			if end > ends[queue] {
				best[queue], ends[queue] = n.Name, end
			}
		}
	}
	return best
}

// askReplicaEnds calls Host.ReplicaEnds on the given node.
func (h *Healer) askReplicaEnds(node string, queues []uint64) (ends map[uint64]uint64, err error) {
	if node == h.node.ID() {
		return h.host.ReplicaEnds(queues), nil
	}
	return peer.Ask[map[uint64]uint64](h.node, node, ServiceReplicaEnds, replicaEndsTimeout, queues)
}
