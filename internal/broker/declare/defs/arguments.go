package defs

import (
	"slices"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

// ChangeArguments returns the command for the arguments that differ from q's, and those of them that cannot be changed.
func ChangeArguments(q *meta.Queue, kind policy.Kind, set amqp.Table, remove []string) (c meta.SetQueueArguments, fixed []string) {
	c = meta.SetQueueArguments{Vhost: q.Vhost, Name: q.Name, ID: q.ID, Had: q.Arguments}
	all := slices.Concat(c.Had, set)
	for _, f := range set {
		if v, had := c.Had.Get(f.Key); had && v.Equivalent(f.Value) {
			continue
		}
		if !policy.Changeable(kind, f.Key, all) {
			fixed = append(fixed, f.Key)
		}
		c.Set = append(c.Set, f)
	}
	for _, name := range remove {
		if _, had := c.Had.Get(name); !had {
			continue
		}
		if !policy.Changeable(kind, name, all) {
			fixed = append(fixed, name)
		}
		c.Remove = append(c.Remove, name)
	}
	return c, fixed
}
