package match

import (
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// takesDefaultLocator reports whether the node's setting decides where a new queue is led. f has its policies.
func takesDefaultLocator(q *meta.Queue, f *Result) bool {
	s, _ := policy.Resolve(defs.KindOf(q.Arguments), q.Arguments, f.Ordinary, f.Operator)
	return !q.Exclusive && s.LeaderLocator == "" && s.MasterLocator == ""
}
