package replicarepair

import (
	"log/slog"
	"time"

	"amqpd/internal/cluster/meta"
)

// compareOutdated gives each queue whose last in-sync replica is outdated the leader whose replica reaches furthest.
// Any node may have that one, so it waits until all answer, or until the operator promotes a replica.
func (h *Healer) compareOutdated() {
	view := h.node.View()
	if view.Waiting() == 0 {
		return
	}
	var queues []uint64
	for p := range view.Placements() {
		if p.Outdated {
			queues = append(queues, p.Queue)
		}
	}
	if len(queues) == 0 {
		return
	}
	if time.Since(h.warned) > time.Minute {
		h.warned = time.Now()
		h.node.Log().Warn("queues are down until all nodes are up, because their last in-sync replica was restored from an older copy; "+
			"force_lead promotes the best running replica without waiting", slog.Int("queues", len(queues)))
	}
	ends, complete := h.allReplicaEnds(view, queues)
	if !complete {
		return
	}
	for _, id := range queues {
		outdated, _, _ := view.HomeOf(id)
		best := outdated
		for n := range view.Nodes() {
			if ends[n.ID][id] > ends[best.ID][id] {
				best = n
			}
		}
		p, _ := view.Placement(id)
		s, _ := h.host.Settings(id)
		mayHaveGap := s.HASyncMode == "manual" || p.StayBehind.Has(best.Number)
		if !best.Alive || best != outdated && mayHaveGap {
			continue
		}
		q, _ := view.QueueByID(id)
		h.node.Log().Warn("the last in-sync replica of a queue is outdated: promoting the replica that reaches furthest",
			slog.String("vhost", q.Vhost), slog.String("queue", q.Name), slog.String("node", best.Name))
		h.host.Apply(meta.ForceLead{Vhost: q.Vhost, Name: q.Name, ID: id, To: best.Name})
	}
}

// allReplicaEnds returns the ends by node ID and queue ID, if every node that may have a replica answers.
func (h *Healer) allReplicaEnds(view *meta.View, queues []uint64) (ends map[string]map[uint64]uint64, complete bool) {
	ends = map[string]map[uint64]uint64{}
	for n := range view.Nodes() {
		if n.Witness || n.Name == "" { // a node without a name has been replaced
			continue
		}
		if !n.Alive {
			return nil, false
		}
		own, err := h.askReplicaEnds(n.ID, queues)
		if err != nil {
			return nil, false
		}
		ends[n.ID] = own
	}
	return ends, true
}
