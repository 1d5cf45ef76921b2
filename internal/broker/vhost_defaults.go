package broker

import (
	"amqpd/internal/broker/declare/seed"
	"amqpd/internal/cluster/meta"
)

// VhostLimits holds the limits that a new virtual host gets if its name matches Pattern.
type VhostLimits = seed.VhostLimits

// VhostUser is a user who gets a permission in each new virtual host whose name matches Pattern. A user
// who does not exist is created; one who does keeps their password and tags.
type VhostUser = seed.VhostUser

// VhostPolicy is an operator policy that a new virtual host gets if its name matches Pattern.
type VhostPolicy = seed.VhostPolicy

// withVhostDefaults returns c with what the options give to the virtual hosts that it creates in view.
func (b *Broker) withVhostDefaults(view *meta.View, c meta.Command) (meta.Command, error) {
	o := b.options.Load()
	rules := seed.VhostRules{
		Most: o.Caps.Vhosts, Limits: o.VhostLimits, Users: o.VhostUsers, Policies: o.VhostPolicies,
		EventVhost: o.EventVhost, PasswordHashing: o.PasswordHashing,
	}
	return rules.Apply(view, c)
}
