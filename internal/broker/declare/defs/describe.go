package defs

import (
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
)

// QueueDefinition returns a queue's definition as protocols get it. self is the name of this node.
func QueueDefinition(view *meta.View, d *meta.Queue, self string, clustered bool) protocol.QueueDefinition {
	described := protocol.QueueDefinition{
		Type: KindOf(d.Arguments).String(), Durable: d.Durable, AutoDelete: d.AutoDelete, Exclusive: d.Exclusive, Arguments: d.DeclaredArguments(),
	}
	p, placed := view.Placement(d.ID)
	if !placed || !clustered {
		described.Leader, described.Replicas = self, []string{self}
		return described
	}
	for n := range view.Nodes() {
		if (p.Target | p.InSync).Has(n.Number) {
			described.Replicas = append(described.Replicas, view.NameOf(n))
		}
		if n.Number == p.Leader {
			described.Leader = view.NameOf(n)
		}
	}
	return described
}

// BindingsTo returns the bindings to a queue or an exchange.
func BindingsTo(view *meta.View, vhost, destination string, isExchange bool) (list []protocol.Binding) {
	kind := "queue"
	if isExchange {
		kind = "exchange"
	}
	for b := range view.BindingsTo(vhost, kind, destination) {
		list = append(list, protocol.Binding{Exchange: b.Source, Key: b.Key, Arguments: b.Arguments})
	}
	return list
}
