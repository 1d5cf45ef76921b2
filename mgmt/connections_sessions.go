package mgmt

import (
	"strings"

	"amqpd/amqp"
	"amqpd/internal/broker"
	"amqpd/internal/protocol"
	"amqpd/mgmt/jsonshape"
)

// sessionShape is a session of AMQP 1.0, with the fields of RabbitMQ 4.2.
var sessionShape = jsonshape.Of[protocol.SessionView]{
	{"channel_number", func(s protocol.SessionView) value { return integer(s.Channel) }},
	{"handle_max", func(s protocol.SessionView) value { return integer(s.HandleMax) }},
	{"next_incoming_id", func(s protocol.SessionView) value { return integer(s.NextIncomingID) }},
	{"incoming_window", func(s protocol.SessionView) value { return integer(s.IncomingWindow) }},
	{"next_outgoing_id", func(s protocol.SessionView) value { return integer(s.NextOutgoingID) }},
	{"remote_incoming_window", func(s protocol.SessionView) value { return integer(s.RemoteIncomingWindow) }},
	{"remote_outgoing_window", func(s protocol.SessionView) value { return integer(s.RemoteOutgoingWindow) }},
	{"outgoing_unsettled_deliveries", func(s protocol.SessionView) value { return integer(s.Unsettled) }},
	{"incoming_links", func(s protocol.SessionView) value { return sessionLinks(s.Incoming, incomingLink) }},
	{"outgoing_links", func(s protocol.SessionView) value { return sessionLinks(s.Outgoing, outgoingLink) }},
}

// sessionLinks lists links with the members that both directions have, and those of own.
func sessionLinks(links []protocol.LinkView, own func(*protocol.LinkView) object) value {
	all := make([]value, len(links))
	for i := range links {
		l, limit := &links[i], str("unlimited")
		if l.MaxMessageSize > 0 && l.MaxMessageSize < 1<<63 {
			limit = integer(l.MaxMessageSize)
		}
		all[i] = of(append(obj(m("handle", integer(l.Handle)), m("link_name", str(l.Name)), m("max_message_size", limit),
			m("delivery_count", integer(l.DeliveryCount)), m("credit", integer(l.Credit))), own(l)...))
	}
	return list(all...)
}

func incomingLink(l *protocol.LinkView) object {
	return obj(m("target_address", jsonshape.StringOrNull(l.Address)), m("snd_settle_mode", str(l.SettleMode)),
		m("unconfirmed_messages", integer(l.Unconfirmed)))
}

func outgoingLink(l *protocol.LinkView) object {
	filters := make([]value, len(l.Filters))
	for i, f := range l.Filters {
		filters[i] = linkFilter(f)
	}
	return obj(m("source_address", jsonshape.StringOrNull(l.Address)), m("queue_name", str(l.Queue)),
		m("send_settled", boolean(l.SettleMode == "settled")), m("filter", list(filters...)))
}

// linkFilter describes a filter. A map becomes a list of keys and values.
func linkFilter(f protocol.FilterView) value {
	if t, is := f.Value.Table(); is {
		pairs := make([]amqp.Value, len(t))
		for i, field := range t {
			pairs[i] = amqp.TableOf(amqp.Table{{Key: "key", Value: amqp.LongStr(field.Key)}, {Key: "value", Value: field.Value}})
		}
		f.Value = amqp.ArrayOf(pairs...)
	}
	return jsonshape.Table(amqp.Table{{Key: "name", Value: amqp.LongStr(f.Name)}, {Key: "descriptor", Value: f.Descriptor}, {Key: "value", Value: f.Value}})
}

// getConnectionSessions handles GET /api/connections/{connection}/sessions. Only the connection's node has them.
func getConnectionSessions(c *call) error {
	v, err := c.visibleConnection()
	if err != nil {
		return err
	}
	if !speaksAMQP10(&v) {
		return items(c, sessionShape, nil)
	}
	return c.onNamed(v.Node, func(c *call) error {
		if v.Sessions == nil {
			return notFound()
		}
		return items(c, sessionShape, v.Sessions())
	})
}

func speaksAMQP10(v *broker.ConnectionView) bool { return strings.HasSuffix(v.Protocol, "AMQP 1-0") }
