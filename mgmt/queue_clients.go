package mgmt

import (
	"cmp"
	"slices"

	"amqpd/broker"
	"amqpd/mgmt/internal/shape"
	"amqpd/mgmt/nodes"
)

// queuePublisher is a connection with its messages per second to one queue.
type queuePublisher struct {
	name string
	rate float64
}

// publishersOf returns the open connections that have published to a queue. They are
// collected for all queues on first use, so a response without them does not ask the other nodes.
func (a *queueContext) publishersOf(queue uint64) []queuePublisher {
	if a.publishers == nil {
		a.publishers = map[uint64][]queuePublisher{}
		a.all.Look(nodes.Publishers)
		a.all.EachPublisher(func(p *broker.PublisherView) bool {
			for i, id := range p.Queues {
				x := queuePublisher{name: p.Connection}
				if i < len(p.Rates) {
					x.rate = p.Rates[i]
				}
				a.publishers[id] = append(a.publishers[id], x)
			}
			return true
		})
	}
	return a.publishers[queue]
}

// queueClient is a connection's use of one queue.
type queueClient struct {
	broker.ConnectionView
	publishes                bool
	consumers, unacked       int
	publishRate, consumeRate float64
	heldFor                  int64 // seconds
}

var queueClientShape = shape.Of[*queueClient]{
	{"name", func(x *queueClient) value { return str(x.Name) }},
	{"user_provided_name", func(x *queueClient) value { return shape.StringOrMissing(clientName(&x.ConnectionView)) }},
	{"user", func(x *queueClient) value { return str(x.User) }},
	{"node", func(x *queueClient) value { return str(x.Node) }},
	{"state", func(x *queueClient) value { return str(x.State) }},
	{"publishes", func(x *queueClient) value { return boolean(x.publishes) }},
	{"consumers", func(x *queueClient) value { return integer(x.consumers) }},
	{"messages_unacknowledged", func(x *queueClient) value { return integer(x.unacked) }},
	{"oldest_unacked_age_seconds", func(x *queueClient) value { return integer(x.heldFor) }},
	{"consume_rate", func(x *queueClient) value { return shape.Float(x.consumeRate) }},
	{"publish_rate", func(x *queueClient) value { return shape.Float(x.publishRate) }},
}

// clients lists the connections that publish to the queue or consume from it and that the caller may
// see. Those that hold the most messages come first, then the fastest publishers. It is an amqpd extension.
func (q *queueRow) clients() value {
	a, uses := q.shared, map[string]*queueClient{}
	use := func(connection string) *queueClient {
		if uses[connection] == nil {
			uses[connection] = new(queueClient)
		}
		return uses[connection]
	}
	for _, p := range a.publishersOf(q.def.ID) {
		x := use(p.name)
		x.publishes, x.publishRate = true, p.rate
	}
	for _, k := range a.all.QueueConsumers(q.def.Vhost, q.def.Name) {
		x := use(k.Conn.Name)
		x.consumers++
		x.unacked += k.Unacked
		x.consumeRate += k.Rate
		x.heldFor = max(x.heldFor, int64(broker.SecondsSince(k.HeldSince)))
	}
	var rows []*queueClient
	a.all.EachConnection(func(v *broker.ConnectionView) bool {
		if x := uses[v.Name]; x != nil && a.sees(v.User) {
			x.ConnectionView = *v
			rows = append(rows, x)
		}
		return len(rows) < len(uses)
	})
	slices.SortFunc(rows, func(a, b *queueClient) int {
		return cmp.Or(cmp.Compare(b.unacked, a.unacked), cmp.Compare(b.publishRate, a.publishRate), cmp.Compare(a.Name, b.Name))
	})
	shown := make([]value, len(rows))
	for i, x := range rows {
		shown[i] = queueClientShape.Bind(x)
	}
	return list(shown...)
}
