package broker

import (
	"log/slog"
	"maps"
	"slices"

	"amqpd/amqp"
	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
	"amqpd/policy"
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
	for _, c := range flatten(c, nil) {
		var names []string
		var args amqp.Table
		var object string
		switch c := c.(type) {
		case meta.PutQueue:
			if _, exists := b.state.View().Queue(c.Queue.Vhost, c.Queue.Name); !exists {
				args, object = c.Queue.Arguments, resource("queue", c.Queue.Vhost, c.Queue.Name)
			}
		case meta.SetQueueArguments:
			args, object = c.Set, resource("queue", c.Vhost, c.Name)
		case meta.PutPolicy:
			names, object = slices.Sorted(maps.Keys(c.Policy.Definition)), resource("policy", c.Policy.Vhost, c.Policy.Name)
		}
		for _, f := range args {
			names = append(names, f.Key)
		}
		if i := slices.IndexFunc(names, policy.IsDelivery); i >= 0 {
			return amqp.PreconditionFailed(amqp.MethodQueueDeclare, "invalid arg '%s' for %s: it needs all nodes of the cluster to be upgraded",
				names[i], object)
		}
	}
	return nil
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

// logIgnoredValues warns of stored arguments and policy keys that have no effect because they are invalid.
func (b *Broker) logIgnoredValues() {
	tell := func(object, why string) {
		b.log.Warn("ignoring a stored value that is invalid", slog.String("object", object), slog.String("why", why))
	}
	view := b.state.View()
	for v := range view.Vhosts() {
		for q := range view.Queues(v.Name) {
			_, ignored := policy.Usable(kindOf(q.Arguments), q.Arguments)
			for _, bad := range ignored {
				tell(resource("queue", v.Name, q.Name), bad.Text("the queue"))
			}
		}
		for _, p := range slices.Concat(view.Policies(v.Name), view.OperatorPolicies(v.Name)) {
			for _, fault := range p.Definition.Ignored() {
				tell(resource("policy", v.Name, p.Name), fault)
			}
		}
	}
}
