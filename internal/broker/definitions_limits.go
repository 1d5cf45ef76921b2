package broker

import (
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/cluster/meta"
)

// checkParameterLimits refuses a command that takes the cluster's parameters of a component above
// Options.ParameterLimits. Existing ones may be changed, and a definitions file does not keep the node from starting.
func (b *Broker) checkParameterLimits(who Actor, c meta.Command) error {
	limits := b.options.Load().ParameterLimits
	if len(limits) == 0 || who.isNode() {
		return nil
	}
	return defs.CheckParameters(b.state.View(), c, limits)
}
