package broker

import (
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// Retries, delays, deduplication, groups and prepared messages need log entries that earlier releases
// cannot read. Those releases also stored the arguments and policy keys without looking at them. So until
// every node has peer.FeatureDelivery, stored ones have no effect and new ones are refused.

// hasDelivery reports whether the arguments and policy keys of policy.IsDelivery take effect.
func (b *Broker) hasDelivery() bool { return b.node.Allows(peer.FeatureDelivery) }

// checkDelivery refuses a command that sets such an argument or policy key before it can take effect.
func (b *Broker) checkDelivery(who Actor, c meta.Command) error {
	// A definitions file that worked before an upgrade must not keep the node from starting.
	if _, imported := c.(meta.Merge); b.hasDelivery() || imported && who == nodeActor {
		return nil
	}
	return defs.CheckNoDelivery(b.state.View(), c)
}

// reconfigureQueues applies a change of hasDelivery to the queues that this node leads.
func (b *Broker) reconfigureQueues(t *batch) {
	var queues []*localQueue
	b.definitions.Lock() // a queue that starts after this sees the change itself
	for d := range b.state.View().QueuesByID() {
		if r := b.queueByID(d.ID); r != nil && r.stream == nil {
			if q := r.here(); q != nil {
				queues = append(queues, q)
			}
		}
	}
	b.definitions.Unlock()
	for _, q := range queues {
		q.configure(t)
	}
}
