package broker

import (
	"log/slog"
	"slices"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// growQueues adds replicas to quorum queues that have fewer than their policy's target-group-size. The
// Raft leader does that with ordinary commands, which nodes of every release understand.
func (u *clusterMonitor) growQueues() {
	b := u.b
	view := b.state.View()
	if view == u.grown {
		return
	}
	u.grown = view
	var moves []meta.Command
	for d := range view.Vhosts() {
		v := b.vhost(d.Name)
		if v == nil || !slices.ContainsFunc(slices.Concat(view.Policies(d.Name), view.OperatorPolicies(d.Name)), setsGroupSize) {
			continue
		}
		ps := v.policies.Load()
		for q := range view.Queues(d.Name) {
			r := v.queue(q.Name)
			if r == nil || r.kind != policy.Quorum {
				continue
			}
			f := r.policies.Load()
			if f.By != ps || ps.Sum != view.PoliciesSum(d.Name) || len(moves) == peer.CommandsPerProposal {
				u.grown = nil // look again, when the queue has its current policies
				continue
			}
			s, _ := b.settingsOf(q, f)
			if move, ok := view.Growth(q, s.TargetGroupSize); ok {
				moves = append(moves, move)
			}
		}
	}
	if err := b.moveReplicas(nodeActor, moves); err != nil {
		b.log.Warn("quorum queues could not grow to their target-group-size yet", slog.Any("error", err))
		u.grown = nil
	}
}

func setsGroupSize(p policy.Policy) bool { return p.Definition["target-group-size"] != nil }
