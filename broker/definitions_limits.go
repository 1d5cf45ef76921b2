package broker

import (
	"fmt"

	"amqpd/cluster/meta"
)

// checkParameterLimits refuses a command that takes the cluster's parameters of a component above
// Options.ParameterLimits. Existing ones may be changed, and a definitions file does not keep the node from starting.
func (b *Broker) checkParameterLimits(who Actor, c meta.Command) error {
	limits := b.options.Load().ParameterLimits
	if len(limits) == 0 || who == nodeActor {
		return nil
	}
	view, counts := b.state.View(), map[string]int(nil)
	for _, c := range flatten(c, nil) {
		put, is := c.(meta.PutParameter)
		p := &put.Parameter
		limit, limited := limits[p.Component]
		if !is || !limited {
			continue
		}
		if _, exists := view.Parameter(p.Vhost, p.Component, p.Name); exists {
			continue
		}
		if counts == nil {
			counts = countParameters(view)
		}
		if counts[p.Component]++; counts[p.Component] > limit {
			why := fmt.Sprintf("component %s is limited to %d parameters", p.Component, limit)
			return &meta.Error{Err: meta.ErrInvalid, Kind: "parameter", Vhost: p.Vhost, Name: p.Name, Why: why}
		}
	}
	return nil
}

// countParameters counts the parameters of all virtual hosts, by component.
func countParameters(view *meta.View) map[string]int {
	counts := map[string]int{}
	for v := range view.Vhosts() {
		for p := range view.Parameters(v.Name) {
			counts[p.Component]++
		}
	}
	return counts
}
