package nodes

import (
	"slices"

	"amqpd/internal/api/limituse"
	"amqpd/internal/broker"
)

// LimitUse lists the limits and dates of expiry of all nodes.
func (a *All) LimitUse() []limituse.Use {
	lists := [][]limituse.Use{a.own.LimitUse()}
	a.each(func(p *snapshot) { lists = append(lists, p.Limits) })
	return limituse.Merge(lists...)
}

// limitsForPeers leaves out what the other nodes know from the definitions.
func limitsForPeers(b *broker.Broker) []limituse.Use {
	return slices.DeleteFunc(b.LimitUse(), func(u limituse.Use) bool { return u.Node == "" && (!u.Summed || u.Used == 0) })
}

// IdleConnections lists what the last census of each node has found.
func (a *All) IdleConnections() []broker.IdleConnections {
	all := slices.Clone(a.own.Signs().Idle)
	a.each(func(p *snapshot) { all = append(all, p.Signs.Idle...) })
	return all
}
