package mgmt

import (
	"cmp"
	"slices"

	"amqpd/internal/broker"
	"amqpd/internal/plumbing/steady"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
)

// consumerShape is one row of the consumer list (management-api §8.5).
var consumerShape = jsonshape.Of[*broker.ConsumerView]{
	{"arguments", func(x *broker.ConsumerView) value { return jsonshape.Table(x.Arguments) }},
	{"ack_required", func(x *broker.ConsumerView) value { return boolean(x.AckRequired) }},
	{"active", func(x *broker.ConsumerView) value { return boolean(x.Active) }},
	{"activity_status", func(x *broker.ConsumerView) value { return str(x.Status) }},
	{"channel_details", func(x *broker.ConsumerView) value {
		if x.Channel == "" && !x.ReadsStream {
			return list()
		}
		return of(obj(m("connection_name", str(x.Conn.Name)), m("name", str(x.Channel)), m("node", str(x.Node)),
			m("number", integer(x.Number)), m("peer_host", str(x.Conn.PeerHost)), m("peer_port", integer(x.Conn.PeerPort)),
			m("user", str(x.User))))
	}},
	{"consumer_tag", func(x *broker.ConsumerView) value { return str(x.Tag) }},
	{"consumer_timeout", func(x *broker.ConsumerView) value { return integer(max(x.Timeout.Milliseconds(), 0)) }},
	{"exclusive", func(x *broker.ConsumerView) value { return boolean(x.Exclusive) }},
	{"prefetch_count", func(x *broker.ConsumerView) value { return integer(x.Prefetch) }},
	{"queue", func(x *broker.ConsumerView) value {
		return of(obj(m("name", str(x.Queue)), m("vhost", str(x.Vhost))))
	}},
	// amqpd extensions
	{"consume_rate", func(x *broker.ConsumerView) value { return jsonshape.Float(x.Rate) }},
	{"messages_unacknowledged", func(x *broker.ConsumerView) value { return integer(x.Unacked) }},
	{"messages_unscanned", func(x *broker.ConsumerView) value { return integer(x.Unscanned) }},
	{"oldest_unacked_age_seconds", func(x *broker.ConsumerView) value { return ageOf(x.HeldSince) }},
}

// consumerDetails lists the consumers of one channel or queue. Those that have held a message longest come first,
// then the slowest.
func consumerDetails(views []broker.ConsumerView) value {
	now := steady.Now().UnixMilli()
	held := func(v *broker.ConsumerView) int64 { return (now - cmp.Or(v.HeldSince, now)) / 1000 }
	slices.SortStableFunc(views, func(a, b broker.ConsumerView) int {
		return cmp.Or(cmp.Compare(held(&b), held(&a)), cmp.Compare(a.Rate, b.Rate))
	})
	all := make([]value, len(views))
	for i := range views {
		all[i] = consumerShape.Bind(&views[i])
	}
	return list(all...)
}

// getConsumers handles GET /api/consumers and /api/consumers/{vhost}.
func getConsumers(c *call) error {
	only, err := c.onlyVhost()
	switch {
	case err != nil:
		return err
	case c.disableStats():
		return errNoStats
	}
	var rows []*broker.ConsumerView
	c.all(nodes.Clients).EachConsumer(func(v *broker.ConsumerView) bool {
		if c.sees(v.User) && (only == "" || v.Vhost == only) {
			row := *v
			rows = append(rows, &row)
		}
		return true
	})
	slices.SortFunc(rows, func(a, b *broker.ConsumerView) int {
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Channel, b.Channel), cmp.Compare(a.Tag, b.Tag))
	})
	names := map[string]string{} // by connection
	for v := range c.s.nodes.EachConnection {
		names[v.Name] = v.ClientName()
	}
	return items(c, slices.Concat(consumerShape, jsonshape.Of[*broker.ConsumerView]{
		{"user_provided_name", func(x *broker.ConsumerView) value { return jsonshape.StringOrMissing(names[x.Conn.Name]) }},
	}), rows)
}
