package mgmt

import (
	"cmp"
	"slices"
	"strings"

	"amqpd/broker"
	"amqpd/cluster/meta"
	"amqpd/mgmt/internal/shape"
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

var queueClientShape = shape.Of[*queueClient]{
	{"name", func(x *queueClient) value { return str(x.name) }},
	{"user_provided_name", func(x *queueClient) value { return shape.StringOrMissing(x.providedName) }},
	{"user", func(x *queueClient) value { return str(x.user) }},
	{"node", func(x *queueClient) value { return str(x.node) }},
	{"state", func(x *queueClient) value { return str(x.state) }},
	{"publishes", func(x *queueClient) value { return boolean(x.publishes) }},
	{"consumers", func(x *queueClient) value { return integer(x.consumers) }},
	{"messages_unacknowledged", func(x *queueClient) value { return integer(x.unacked) }},
	{"oldest_unacked_age_seconds", func(x *queueClient) value { return integer(x.heldFor) }},
	{"consume_rate", func(x *queueClient) value { return shape.Float(x.consumeRate) }},
	{"publish_rate", func(x *queueClient) value { return shape.Float(x.publishRate) }},
}

// queueClients describes the clients of one queue. Its fields are amqpd extensions.
type queueClients struct {
	open, closed value // lists of those that the caller may see
	hidden       int64 // the number of the others
	publishers   int   // open connections, hidden or not
}

// queueUses holds the clients of a queue by connection name.
type queueUses map[string]*queueClient

func (u queueUses) of(connection string) *queueClient {
	x := u[connection]
	if x == nil {
		x = &queueClient{name: connection}
		u[connection] = x
	}
	return x
}

// addPublishers finds a queue's publishers among those of all queues, which is all that a node of 0.4.0 tells.
func (u queueUses) addPublishers(all *nodes.All, queue uint64) {
	all.Look(nodes.Publishers)
	for p := range all.EachPublisher {
		if i := slices.Index(p.Queues, queue); i >= 0 {
			x := u.of(p.Connection)
			x.publishes = true
			if i < len(p.Rates) {
				x.publishRate = p.Rates[i]
			}
		}
	}
}

// queueClients asks all nodes who publishes to a queue and who takes its messages.
func (c *call) queueClients(q *meta.Queue) *queueClients {
	byNode, complete := c.s.broker.AllQueueClients(q.ID)
	publishers := 0
	for _, found := range byNode {
		publishers += len(found.Publishers)
	}
	uses := make(queueUses, publishers)
	if !complete {
		uses.addPublishers(c.s.nodes, q.ID)
	}
	var closed []broker.ClosedPublishers
	for _, found := range byNode {
		for name, rate := range found.Publishers {
			x := uses.of(name)
			x.publishes, x.publishRate = true, rate
		}
		for name, n := range found.Gotten {
			uses.of(name).unacked += n
		}
		closed = append(closed, found.Closed...)
	}
	for _, k := range c.s.nodes.QueueConsumers(q.Vhost, q.Name) {
		x := uses.of(k.Conn.Name)
		x.consumers++
		x.unacked += k.Unacked
		x.consumeRate += k.Rate
		x.heldFor = max(x.heldFor, int64(broker.SecondsSince(k.HeldSince)))
	}
	clients := new(queueClients)
	clients.listOpen(c, uses)
	clients.listClosed(c, closed)
	return clients
}

// listOpen puts the connections that hold the most messages first, and then the fastest publishers.
func (l *queueClients) listOpen(c *call, uses queueUses) {
	rows := make([]*queueClient, 0, len(uses))
	for name, x := range uses {
		if v, open := c.s.nodes.Connection(name); open {
			x.providedName, x.user, x.node, x.state = clientName(&v), v.User, v.Node, v.State
			rows = append(rows, x)
		}
	}
	slices.SortFunc(rows, func(a, b *queueClient) int {
		return cmp.Or(cmp.Compare(b.unacked, a.unacked), cmp.Compare(b.publishRate, a.publishRate), strings.Compare(a.name, b.name))
	})
	shown := make([]value, 0, len(rows))
	for _, x := range rows {
		if x.publishes {
			l.publishers++
		}
		if c.sees(x.user) {
			shown = append(shown, queueClientShape.Bind(x))
		}
	}
	l.open = list(shown...)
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
			shown = append(shown, of(obj(m("user", str(g.User)), m("peer_host", shape.StringOrMissing(g.Host)),
				m("user_provided_name", shape.StringOrMissing(g.Name)), m("protocol", str(g.Protocol)),
				m("connections", integer(g.Connections)), m("publish_rate", shape.Float(g.Rate)), m("last_at", integer(g.Last)))))
		default:
			l.hidden++
		}
	}
	l.closed = missing
	if len(shown) > 0 {
		l.closed = list(shown...)
	}
}
