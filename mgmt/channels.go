package mgmt

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"amqpd/internal/broker"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
	"amqpd/mgmt/timeseries"
)

// channel is one row of the channel list (management-api §8.4).
type channel struct {
	broker.ChannelView
	read      timeseries.Reader
	consumers []broker.ConsumerView // set only when a single channel is requested
}

var channelShape = jsonshape.Of[*channel]{
	{"name", func(x *channel) value { return str(x.Name) }},
	{"number", func(x *channel) value { return integer(x.Number) }},
	{"node", func(x *channel) value { return str(x.Node) }},
	{"vhost", func(x *channel) value { return str(x.Vhost) }},
	{"user", func(x *channel) value { return str(x.User) }},
	{"user_who_performed_action", func(x *channel) value { return str(x.User) }},
	{"connection_details", func(x *channel) value { return connectionDetails(&x.Conn) }},
	{"user_provided_name", func(x *channel) value { return jsonshape.StringOrMissing(x.ProvidedName) }}, // an amqpd extension
	{"state", func(x *channel) value { return str(x.State) }},
	{"idle_since", func(x *channel) value { return idleSince(x.IdleSince) }},
	{"confirm", func(x *channel) value { return boolean(x.Confirm) }},
	{"transactional", func(x *channel) value { return boolean(x.Transactional) }},
	{"consumer_count", func(x *channel) value { return integer(x.Consumers) }},
	{"messages_unacknowledged", func(x *channel) value { return integer(x.Unacknowledged) }},
	{"messages_unconfirmed", func(x *channel) value { return integer(x.Unconfirmed) }},
	{"messages_uncommitted", func(x *channel) value { return integer(x.UncommittedMessages) }},
	{"acks_uncommitted", func(x *channel) value { return integer(x.UncommittedAcks) }},
	{"prefetch_count", func(x *channel) value { return integer(x.Prefetch) }},
	{"global_prefetch_count", func(x *channel) value { return integer(x.GlobalPrefetch) }},
	{"pending_raft_commands", func(*channel) value { return integer(0) }},
	{"message_stats", func(x *channel) value {
		return x.read.MessageStats(&x.Stats, timeseries.GroupConfirm, timeseries.GroupDeliver)
	}},
	{"reductions", func(*channel) value { return integer(0) }},
	{"reductions_details", func(x *channel) value {
		m := x.read.Measure(timeseries.Zero, 0, x.read.Data)
		return m.Details()
	}},
	{"garbage_collection", func(*channel) value { return noGCStats }},
}

// singleChannelShape adds the fields that appear only when a single channel is requested.
var singleChannelShape = append(channelShape[:len(channelShape):len(channelShape)], jsonshape.Of[*channel]{
	{"consumer_details", func(x *channel) value { return consumerDetails(x.consumers) }},
	{"deliveries", func(*channel) value { return list() }},
	{"publishes", func(*channel) value { return list() }},
}...)

// idleSince formats the time of last use. It is missing for an object that is in use.
func idleSince(t time.Time) value {
	if t.IsZero() {
		return missing
	}
	return str(t.UTC().Format("2006-01-02T15:04:05.000-07:00"))
}

// connectionDetails returns a short reference to a connection.
func connectionDetails(id *broker.ConnectionID) value {
	return of(obj(m("name", str(id.Name)), m("peer_host", str(id.PeerHost)), m("peer_port", integer(id.PeerPort))))
}

// errNoStats rejects disable_stats for resources that consist only of statistics (management-api
// §5.3).
var errNoStats = badRequest("Stats in management UI are disabled on this node")

// channel builds a row from a view.
func (c *call) channel(v *broker.ChannelView, w timeseries.Windows) *channel {
	return &channel{ChannelView: *v, read: c.s.sampler.Channel(v.Name, v.Node, w)}
}

// channels collects those of the channels that the caller may see.
func (c *call) channels(views iter.Seq[*broker.ChannelView]) ([]*channel, error) {
	if c.disableStats() {
		return nil, errNoStats
	}
	w, err := c.windows(rangeFault)
	if err != nil {
		return nil, err
	}
	var rows []*channel
	for v := range views {
		if c.sees(v.User) {
			rows = append(rows, c.channel(v, w))
		}
	}
	slices.SortFunc(rows, func(a, b *channel) int { return nodes.CompareChannels(&a.ChannelView, &b.ChannelView) })
	return rows, nil
}

// getChannels handles GET /api/channels and /api/vhosts/{vhost}/channels.
func getChannels(c *call) error {
	only, err := c.onlyVhost()
	if err != nil {
		return err
	}
	omitted := 0
	rows, err := c.channels(func(yield func(*broker.ChannelView) bool) {
		more := true
		omitted = c.all(nodes.Clients).FirstChannels(c.clientsNeeded(), func(v *broker.ChannelView) {
			if more && (only == "" || v.Vhost == only) {
				more = yield(v)
			}
		})
	})
	if err != nil {
		return err
	}
	return pagedPrefix(c, channelShape, rows, omitted, func(x *channel) string { return x.Name }, func(x *channel) string { return cmp.Or(x.ProvidedName, x.Name) })
}

// getConnectionChannels handles GET /api/connections/{connection}/channels.
func getConnectionChannels(c *call) error {
	of, err := c.visibleConnection()
	if err != nil {
		return err
	}
	rows, err := c.channels(func(yield func(*broker.ChannelView) bool) { c.s.nodes.ChannelsOf(of.Name, yield) })
	if err != nil {
		return err
	}
	return items(c, channelShape, rows)
}

// getChannel handles GET /api/channels/{channel}.
func getChannel(c *call) error {
	if c.disableStats() {
		return errNoStats
	}
	w, err := c.windows(rangeFault)
	if err != nil {
		return err
	}
	v, ok := c.all(nodes.Clients).Channel(c.path("channel"))
	switch {
	case !ok:
		return notFound()
	case !c.sees(v.User):
		return unauthorised("User not authorised to access object")
	}
	x := c.channel(&v, w)
	x.consumers = c.s.nodes.ConsumersOf(v.Name)
	return c.allColumns(singleChannelShape.Row(x))
}
