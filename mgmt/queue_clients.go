package mgmt

import (
	"cmp"
	"slices"
	"strings"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
)

// publisherCount returns the number of open connections that have published to a queue. For a list they are counted
// for all queues on first use, so a response without the field does not ask the other nodes.
func (a *queueContext) publisherCount(queue uint64) int {
	if a.clients != nil {
		return a.clients().publishers
	}
	if a.publishers == nil {
		a.publishers = map[uint64]int{}
		a.all.Look(nodes.Publishers)
		for p := range a.all.EachPublisher {
			for _, id := range p.Queues {
				a.publishers[id]++
			}
		}
	}
	return a.publishers[queue]
}

// queueClient is a connection's use of one queue.
type queueClient struct {
	name, providedName       string
	user, node, state        string
	publishes                bool
	consumers, unacked       int
	publishRate, consumeRate float64
	heldFor                  int64 // seconds
}

var queueClientShape = jsonshape.Of[*queueClient]{
	{"name", func(x *queueClient) value { return str(x.name) }},
	{"user_provided_name", func(x *queueClient) value { return jsonshape.StringOrMissing(x.providedName) }},
	{"user", func(x *queueClient) value { return str(x.user) }},
	{"node", func(x *queueClient) value { return str(x.node) }},
	{"state", func(x *queueClient) value { return str(x.state) }},
	{"publishes", func(x *queueClient) value { return boolean(x.publishes) }},
	{"consumers", func(x *queueClient) value { return integer(x.consumers) }},
	{"messages_unacknowledged", func(x *queueClient) value { return integer(x.unacked) }},
	{"oldest_unacked_age_seconds", func(x *queueClient) value { return integer(x.heldFor) }},
	{"consume_rate", func(x *queueClient) value { return jsonshape.Float(x.consumeRate) }},
	{"publish_rate", func(x *queueClient) value { return jsonshape.Float(x.publishRate) }},
}

// queueClients describes the clients of one queue. Its fields are amqpd extensions.
type queueClients struct {
	open, closed value // lists of those that the caller may see
	hidden       int64 // the number of the others
	publishers   int   // open connections, hidden or not
}

// queueUses holds, by connection name, what is known of a queue's clients apart from broker.QueueClients.
type queueUses map[string]*queueClient

func (u queueUses) of(connection string) *queueClient {
	x := u[connection]
	if x == nil {
		x = &queueClient{name: connection}
		u[connection] = x
	}
	return x
}

// addConsumers adds those of a queue.
func (u queueUses) addConsumers(all *nodes.All, q *meta.Queue) {
	for _, k := range all.QueueConsumers(q.Vhost, q.Name) {
		x := u.of(k.Conn.Name)
		x.consumers++
		x.unacked += k.Unacked
		x.consumeRate += k.Rate
		x.heldFor = max(x.heldFor, int64(broker.SecondsSince(k.HeldSince)))
	}
}

// takeRows appends a row for each client that a node has listed, and moves their uses into those rows.
func (u queueUses) takeRows(rows []*queueClient, node string, listed []broker.QueueClient) []*queueClient {
	added := make([]queueClient, len(listed))
	for i := range listed {
		from, x := &listed[i], &added[i]
		known := u[from.Name]
		if known != nil {
			*x = *known
			delete(u, from.Name)
		}
		x.name, x.providedName, x.user, x.node, x.state = from.Name, from.ClientName, from.User, node, from.State
		x.publishes, x.publishRate = from.Publishes, from.Rate
		x.unacked += from.Gotten
		rows = append(rows, x)
	}
	return rows
}

// queueClients asks all nodes who publishes to a queue and who takes its messages.
func (c *call) queueClients(q *meta.Queue) *queueClients {
	byNode := c.s.broker.AllQueueClients(q.ID)
	uses := queueUses{}
	uses.addConsumers(c.s.nodes, q)
	var rows []*queueClient
	var closed []broker.ClosedPublishers
	for node, found := range byNode {
		rows = uses.takeRows(rows, node, found.Open)
		closed = append(closed, found.Closed...)
	}
	for name, x := range uses {
		v, open := c.s.nodes.Connection(name)
		if open {
			x.providedName, x.user, x.node, x.state = v.ClientName(), v.User, v.Node, v.State
			rows = append(rows, x)
		}
	}
	clients := new(queueClients)
	clients.listOpen(c, rows)
	clients.listClosed(c, closed)
	return clients
}

// listOpen puts the connections that hold the most messages first, and then the fastest publishers.
func (l *queueClients) listOpen(c *call, rows []*queueClient) {
	slices.SortFunc(rows, func(a, b *queueClient) int {
		order := cmp.Or(cmp.Compare(b.unacked, a.unacked), cmp.Compare(b.publishRate, a.publishRate))
		if order != 0 {
			return order
		}
		return strings.Compare(a.name, b.name)
	})
	shown := rows[:0]
	for _, x := range rows {
		if x.publishes {
			l.publishers++
		}
		if c.sees(x.user) {
			shown = append(shown, x)
		}
	}
	l.open = queueClientShape.List(shown)
	l.hidden += int64(len(rows) - len(shown))
}

// listClosed joins the groups that one user and host have on several nodes, as behind a load balancer.
func (l *queueClients) listClosed(c *call, groups []broker.ClosedPublishers) {
	slices.SortFunc(groups, func(a, b broker.ClosedPublishers) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Last, b.Last))
	})
	var shown []value
	for i, g := range groups {
		switch {
		case i+1 < len(groups) && groups[i+1].User == g.User && groups[i+1].Host == g.Host:
			groups[i+1].Connections += g.Connections
			groups[i+1].Rate += g.Rate
		case c.sees(g.User):
			shown = append(shown, of(obj(m("user", str(g.User)), m("peer_host", jsonshape.StringOrMissing(g.Host)),
				m("user_provided_name", jsonshape.StringOrMissing(g.Name)), m("protocol", str(g.Protocol)),
				m("connections", integer(g.Connections)), m("publish_rate", jsonshape.Float(g.Rate)), m("last_at", integer(g.Last)))))
		default:
			l.hidden++
		}
	}
	l.closed = missing
	if len(shown) > 0 {
		l.closed = list(shown...)
	}
}
