package broker

import (
	"log/slog"
	"time"

	"amqpd/amqp"
	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
	"amqpd/mirror"
)

const (
	// monitorInterval is the time between two checks of clusterMonitor.
	monitorInterval = time.Second
	// drainInterval is how often a draining node tries to hand over the queues that it still leads.
	drainInterval = 5 * time.Second
	// replaceAfter is how long a node must be down before queues with a fixed replica count get a
	// replacement replica.
	replaceAfter = time.Minute
	// promoteAfter is how long a queue waits for an in-sync replica before an unsynced one is
	// promoted, if its policy allows that.
	promoteAfter = 10 * time.Second
	// replicaEndsTimeout limits a request to serviceReplicaEnds.
	replicaEndsTimeout = 3 * time.Second
)

// serviceReplicaEnds reports how far a node's replicas reach.
const serviceReplicaEnds = "copies"

// clusterMonitor does the cluster's periodic work. On every node it hands over leaderships during a
// drain, and probes relays during a partition. On the Raft leader it also replaces nodes that stay
// down, promotes replicas and updates placements.
type clusterMonitor struct {
	b         *Broker
	lastDrain time.Time            // last attempt to hand over leaderships
	waiting   map[uint64]time.Time // by queue ID: when this node first saw it without a leader
	grown     *meta.View           // the definitions in which growQueues last found all its work
}

// run is the monitor's goroutine. It ends when the broker stops.
func (u *clusterMonitor) run() {
	tick := time.NewTicker(monitorInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-u.b.life.done:
			return
		}
		if u.b.node.CutOff() {
			u.b.peers.relays.disconnectUnreachable(u.b)
		}
		if n, known := u.b.state.View().Node(u.b.node.ID()); known && n.Draining && time.Since(u.lastDrain) >= drainInterval {
			u.b.SpreadLeads()
			u.lastDrain = time.Now()
		}
		if !u.b.node.LeadsCluster() {
			u.waiting = nil
			continue
		}
		u.replaceNodes()
		for _, c := range u.b.state.View().ForgetLost() {
			u.apply(c)
		}
		u.promote()
		u.placeQueues()
		u.growQueues()
		u.addDelayQueues()
	}
}

// placeQueues updates placements that still lag behind the policies.
func (u *clusterMonitor) placeQueues() {
	u.b.registry.mu.Lock()
	defer u.b.registry.mu.Unlock()
	for _, v := range u.b.registry.vhosts {
		if v.placementsDue.Load() {
			u.b.workers.policies.Add(func(*batch) { v.placeQueues() })
		}
	}
}

// replaceNodes moves replicas away from nodes that have been down for replaceAfter.
func (u *clusterMonitor) replaceNodes() {
	for _, m := range u.b.cluster.Members() {
		n, known := u.b.state.View().Node(m.ID)
		if m.Present || !known || n.Alive || n.Replaced || time.Since(m.Since) < replaceAfter {
			continue
		}
		u.b.log.Info("node is still down: placing replacement replicas on other nodes", slog.String("node", n.Name))
		u.apply(meta.ReplaceNode{ID: m.ID})
	}
}

func (u *clusterMonitor) apply(c meta.Command) {
	if err := u.b.Apply(c); err != nil {
		u.b.log.Warn("the cluster could not commit a maintenance command", slog.String("what", meta.Describe(c).Action), slog.Any("error", err))
	}
}

// promote makes an unsynced replica the leader of each leaderless queue whose policy allows that.
func (u *clusterMonitor) promote() {
	view, now := u.b.state.View(), time.Now()
	if view.Waiting() == 0 {
		u.waiting = nil
		return
	}
	before := u.waiting
	u.waiting = map[uint64]time.Time{}
	var due []*meta.Placement
	for p := range view.Placements() {
		if p.Leader != 0 {
			continue
		}
		since, known := before[p.Queue]
		if !known {
			since = now
		}
		u.waiting[p.Queue] = since
		if now.Sub(since) >= promoteAfter && u.mayPromoteUnsynced(view, p) {
			due = append(due, p)
		}
	}
	if len(due) == 0 {
		return
	}
	best := u.mostComplete(view, due)
	for _, p := range due {
		to, some := best[p.Queue]
		q, there := view.QueueByID(p.Queue)
		if !some || !there {
			continue
		}
		u.b.log.Warn("promoting an unsynced replica, as the queue's policy allows: the messages that it lacks are lost",
			slog.String("vhost", q.Vhost), slog.String("queue", q.Name), slog.String("node", to))
		u.apply(meta.ForceLead{Vhost: q.Vhost, Name: q.Name, ID: q.ID, To: to})
	}
}

// mayPromoteUnsynced reports whether a queue's policy allows an unsynced replica to become leader.
func (u *clusterMonitor) mayPromoteUnsynced(view *meta.View, p *meta.Placement) bool {
	r := u.b.queueByID(p.Queue)
	if r == nil {
		return false
	}
	s, _ := r.settings()
	for number := range p.InSync.All() {
		if n, there := view.NodeNumbered(number); there && n.Draining {
			return s.HAPromoteOnShutdown == "always"
		}
	}
	return s.HAPromoteOnFailure == "always"
}

// mostComplete returns, by queue ID, the name of the live node whose replica reaches furthest.
func (u *clusterMonitor) mostComplete(view *meta.View, queues []*meta.Placement) map[uint64]string {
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
		has, err := u.b.askReplicaEnds(n.ID, ids)
		if err != nil {
			u.b.log.Warn("could not get the replica positions of a node", slog.String("node", n.Name), slog.Any("error", err))
		}
		for queue, end := range has {
			if end > ends[queue] {
				best[queue], ends[queue] = n.Name, end
			}
		}
	}
	return best
}

// askReplicaEnds calls mirrors.ends on the given node.
func (b *Broker) askReplicaEnds(node string, queues []uint64) (ends map[uint64]uint64, err error) {
	if node == b.node.ID() {
		return b.mirrors.ends(queues), nil
	}
	return peer.Ask[map[uint64]uint64](b.node, node, serviceReplicaEnds, replicaEndsTimeout, queues)
}

// ends returns, by queue ID, the next sequence number of each local replica.
func (m *mirrors) ends(queues []uint64) map[uint64]uint64 {
	ends := map[uint64]uint64{}
	for _, id := range queues {
		m.Copy(id, func(c *mirror.Copy) {
			if ends[id] = c.Core.NextSeq(); c.Stream != nil {
				ends[id] = c.Stream.Stats().EndOffset + 1
			}
		})
	}
	return ends
}

// SpreadLeads moves queue leaders from this node to others until all nodes lead about as many. On a
// draining node it moves every leader that another node can take.
func (b *Broker) SpreadLeads() {
	view := b.state.View()
	self, known := view.Node(b.node.ID())
	if !known {
		return
	}
	for id, to := range view.LeadMoves() {
		if p, placed := view.Placement(id); placed && p.Leader == self.Number {
			b.moveLeader(id, to)
		}
	}
}

// moveLeader starts a planned handover of a queue: the leader finishes its pending operations, and
// then node to takes over.
func (b *Broker) moveLeader(id uint64, to uint8) {
	if r := b.queueByID(id); r != nil {
		if q := r.here(); q != nil && q.postponeHandover(to) {
			return
		}
	}
	b.mirrors.Leader(id, func(now int64, l *mirror.Leader, fx *mirror.Effects) {
		if !l.Closed() {
			l.Move(now, to, fx)
		}
	})
}

// MoveLead hands the leadership of a local queue to another node, which must be up and in sync. Use
// meta.ForceLead for an unsynced node. The error is an *amqp.Error.
func (b *Broker) MoveLead(who Actor, queue *meta.Queue, node string) error {
	view := b.state.View()
	p, placed := view.Placement(queue.ID)
	n, there := view.NodeNamed(node)
	switch {
	case !placed || !there:
		return amqp.NotFound(0, "no node '%s'", node)
	case !n.Alive || !p.InSync.Has(n.Number):
		return amqp.PreconditionFailed(0, "node '%s' is down or has no in-sync replica of queue '%s' in vhost '%s'", node, queue.Name, queue.Vhost)
	case p.Leader != n.Number:
		b.moveLeader(queue.ID, n.Number)
		b.Audit(AuditEvent{Actor: who, Action: "queue.move-lead", Vhost: queue.Vhost, Object: queue.Name, Detail: "to=" + node})
	}
	return nil
}
