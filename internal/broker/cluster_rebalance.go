package broker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// serviceMoveLeaders asks a node to hand over some of the queues that it leads.
const serviceMoveLeaders = "move-leaders"

// moveLeadersTimeout limits a request to serviceMoveLeaders.
const moveLeadersTimeout = 10 * time.Second

// Rebalance spreads the replicas and leaders of the selected queues evenly over the nodes, and leaves
// all other queues where they are. The moves finish in the background. It fails if a node that has to
// hand over a leader does not answer, in which case the other moves still take place.
func (b *Broker) Rebalance(who Actor, selected func(*meta.Queue) bool) error {
	if b.cluster == nil {
		return nil
	}
	var queues []*meta.Queue
	for q := range b.state.View().QueuesByID() {
		if selected(q) {
			queues = append(queues, q)
		}
	}
	if err := b.moveReplicas(who, b.state.View().ReplicaMovesAmong(queues)); err != nil {
		return err
	}
	view, byLeader := b.state.View(), map[string]map[uint64]uint8{}
	for id, to := range view.LeadMovesAmong(queues) {
		leader, _, _ := view.HomeOf(id)
		if byLeader[leader.ID] == nil {
			byLeader[leader.ID] = map[uint64]uint8{}
		}
		byLeader[leader.ID][id] = to
	}
	var failed error
	for node, moves := range byLeader {
		if node == b.node.ID() {
			b.moveLeaders(moves)
		} else if _, err := peer.Ask[bool](b.node, node, serviceMoveLeaders, moveLeadersTimeout, moves); err != nil {
			failed = errors.Join(failed, fmt.Errorf("node '%s' is down or runs a release that can only rebalance all queues: %w", b.node.NameOf(node), err))
		}
	}
	return failed
}

// MoveQueuesOff moves the queues without replicas from the node with the given ID to other nodes. They
// stay available, and the moves finish in the background.
func (b *Broker) MoveQueuesOff(who Actor, node string) error {
	return b.moveReplicas(who, b.state.View().MovesOff(node))
}

// moveReplicas commits planned moves. It skips those that the cluster refuses, because their queue was
// deleted or its policy or nodes changed after the plan was made.
func (b *Broker) moveReplicas(who Actor, moves []meta.Command) error {
	for some := range slices.Chunk(moves, peer.CommandsPerProposal) {
		for len(some) > 0 {
			err := b.ApplyFor(who, meta.Batch{Commands: some})
			if err == nil {
				break
			}
			var refused *meta.BatchError
			if !errors.As(err, &refused) {
				return err
			}
			some = slices.Concat(some[:refused.Index], some[refused.Index+1:])
		}
	}
	return nil
}

// moveLeaders starts the handover of local queues, given the number of the next leader by queue ID. It
// always returns true, as the reply of serviceMoveLeaders.
func (b *Broker) moveLeaders(moves map[uint64]uint8) bool {
	for id, to := range moves {
		b.moveLeader(id, to)
	}
	return true
}
