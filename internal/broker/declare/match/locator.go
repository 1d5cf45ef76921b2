package match

import (
	"amqpd/amqp"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// CheckLocators refuses a new classic queue with a leader locator while some node is not upgraded. That
// node would ignore the locator, and so compute another leader than the others. c is a result of Attach.
func CheckLocators(c meta.Command, node *peer.Node, generation int, compiled func(vhost string) *Policies) error {
	if node.Allows(peer.FeatureRabbitMQ4) {
		return nil
	}
	for _, c := range defs.Flatten(c, nil) {
		put, is := c.(meta.PutQueue)
		if !is {
			continue
		}
		q, f := &put.Queue, &Result{}
		ps := compiled(q.Vhost)
		if ps != nil {
			f = ps.Named(put.Found)
		}
		s, _ := policy.Resolve(defs.KindOf(q.Arguments), q.Arguments, f.Ordinary, f.Operator)
		if s.Kind == policy.Classic && s.InGeneration(generation).LeaderLocator != "" {
			return amqp.PreconditionFailed(amqp.MethodQueueDeclare, "cannot declare queue '%s' in vhost '%s': a leader locator "+
				"for a classic queue needs all nodes of the cluster to be upgraded", q.Name, q.Vhost).Because(amqp.CauseUnsupported)
		}
	}
	return nil
}

// takesDefaultLocator reports whether the node's setting decides where a new queue is led. f has its policies.
func takesDefaultLocator(q *meta.Queue, f *Result) bool {
	s, _ := policy.Resolve(defs.KindOf(q.Arguments), q.Arguments, f.Ordinary, f.Operator)
	return !q.Exclusive && s.LeaderLocator == "" && s.MasterLocator == ""
}
