package broker

import (
	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

// A node with an empty data directory takes the name of a member that is down, which is then lost with
// the queues that only it had. The new node records the old one's name, so that those queues can say
// what happened to them.

// notePredecessor remembers which node loses its name to this one, if c is this node's registration.
// REQUIRES definitions.
func (b *Broker) notePredecessor(c meta.Command, before *meta.View) {
	if c, registers := c.(meta.RegisterNode); registers && c.ID == b.node.ID() {
		if old, taken := before.NodeNamed(c.Name); taken && old.ID != b.node.ID() {
			b.peers.predecessor.Store(old)
		}
	}
}

// recordPredecessor records the name of the node that this one has replaced, if queues were lost with it.
func (b *Broker) recordPredecessor() error {
	old, view := b.peers.predecessor.Load(), b.state.View()
	if old == nil {
		return nil
	}
	if n, kept := view.Node(old.ID); !kept || view.NameOf(n) == old.Name {
		return nil
	}
	_, err := b.definitions.agreement.propose(proposal{who: nodeActor, command: meta.RecordLost(old.ID, old.Name)})
	return err
}

// recordLostWrites tells the table of sessions if this node starts without data that it, or its predecessor, has had.
func recordLostWrites(b *Broker) error {
	old := b.peers.predecessor.Load()
	switch {
	case old != nil:
		return b.table.RecordLoss(b.node.Context(), old.ID)
	case b.peers.mayHaveLostData:
		return b.table.RecordLoss(b.node.Context(), b.node.ID())
	}
	return nil
}

// isLost reports whether the last node with a queue's messages is gone for good.
func (b *Broker) isLost(q *queueRef) bool {
	_, lost := b.state.View().LostWith(q.id)
	return lost
}

// errHomeDown returns RabbitMQ's error for a queue whose node is down, and says so if that node is lost.
func (q *queueRef) errHomeDown(id amqp.MethodID, node string) error {
	b, why := q.vhost.b, ""
	if b.isLost(q) {
		why = ": the queue's only replica was lost with that node"
	}
	return amqp.NotFound(id, "home node '%s' of durable %s is down or inaccessible%s", b.node.NameOf(node), q.resource(), why).Because(amqp.CauseUnavailable)
}
