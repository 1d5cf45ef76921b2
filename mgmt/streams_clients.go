package mgmt

import (
	"cmp"
	"math"
	"slices"

	"amqpd/internal/broker"
	"amqpd/mgmt/jsonshape"
	"amqpd/mgmt/nodes"
)

// streamProtocol is the protocol of a connection of the stream protocol.
const streamProtocol = "stream"

// getStreamConnections handles GET /api/stream/connections and /api/stream/connections/{vhost}.
func getStreamConnections(c *call) error {
	only, err := c.onlyVhost()
	if err != nil {
		return err
	}
	return c.connections(math.MaxInt, func(v *broker.ConnectionView) bool {
		return v.Protocol == streamProtocol && (only == "" || v.Vhost == only)
	})
}

// onStreamConnection wraps a handler for a path that must name a stream connection of its virtual host.
func onStreamConnection(handle handler) handler {
	return func(c *call) error {
		v, err := c.visibleConnection()
		if err != nil {
			return err
		} else if v.Protocol != streamProtocol || v.Vhost != c.path("vhost") {
			return notFound()
		}
		return handle(c)
	}
}

// streamClient identifies a publisher or a subscription.
type streamClient struct {
	vhost, stream, node, user string
	conn                      *broker.ConnectionID
	id                        int
}

func publisherClient(p *broker.StreamPublisherView) streamClient {
	return streamClient{p.Vhost, p.Stream, p.Node, p.User, &p.Conn, p.ID}
}

func subscriptionClient(k *broker.StreamConsumerView) streamClient {
	return streamClient{k.Vhost, k.Queue, k.Node, k.User, &k.Conn, k.Subscription}
}

// streamClientFields returns the fields that publishers and subscriptions share.
func streamClientFields[T any](client func(T) streamClient) jsonshape.Of[T] {
	return jsonshape.Of[T]{
		{"queue", func(row T) value {
			x := client(row)
			return of(obj(m("name", str(x.stream)), m("vhost", str(x.vhost))))
		}},
		{"connection_details", func(row T) value {
			x := client(row)
			return of(obj(m("name", str(x.conn.Name)), m("node", str(x.node)), m("peer_host", str(x.conn.PeerHost)),
				m("peer_port", integer(x.conn.PeerPort)), m("user", str(x.user))))
		}},
	}
}

var streamPublisherShape = append(jsonshape.Of[*broker.StreamPublisherView]{
	{"publisher_id", func(p *broker.StreamPublisherView) value { return integer(p.ID) }},
	{"reference", func(p *broker.StreamPublisherView) value { return str(p.Name) }},
	{"published", func(p *broker.StreamPublisherView) value { return integer(p.Published) }},
	{"confirmed", func(p *broker.StreamPublisherView) value { return integer(p.Confirmed) }},
	{"errored", func(p *broker.StreamPublisherView) value { return integer(p.Errored) }},
}, streamClientFields(publisherClient)...)

var subscriptionShape = append(jsonshape.Of[*broker.StreamConsumerView]{
	{"subscription_id", func(k *broker.StreamConsumerView) value { return integer(k.Subscription) }},
	{"credits", func(k *broker.StreamConsumerView) value { return integer(k.Credits) }},
	{"consumed", func(k *broker.StreamConsumerView) value { return integer(k.Consumed) }},
	{"offset", func(k *broker.StreamConsumerView) value { return integer(k.Offset) }},
	{"offset_lag", func(k *broker.StreamConsumerView) value { return integer(k.Lag) }},
	{"active", func(k *broker.StreamConsumerView) value { return boolean(k.Active) }},
	{"activity_status", func(k *broker.StreamConsumerView) value { return str(k.Status) }},
	{"properties", func(k *broker.StreamConsumerView) value { return jsonshape.Table(k.Arguments) }},
}, streamClientFields(subscriptionClient)...)

// getStreamPublishers handles the GETs of publishers below /api/stream.
func getStreamPublishers(c *call) error {
	return streamClients(c, streamPublisherShape, c.all(nodes.Streams).EachStreamPublisher, publisherClient)
}

// getSubscriptions handles the GETs of consumers below /api/stream.
func getSubscriptions(c *call) error {
	return streamClients(c, subscriptionShape, c.all(nodes.Streams).EachSubscription, subscriptionClient)
}

// streamClients responds with the rows that the path selects and the caller may see.
func streamClients[T any](c *call, s jsonshape.Of[*T], each func(func(*T) bool), client func(*T) streamClient) error {
	only, err := c.onlyVhost()
	if err == nil && c.has("queue") {
		_, err = c.queue()
	}
	if err != nil {
		return err
	}
	var rows []*T
	for v := range each {
		if x := client(v); c.sees(x.user) && (only == "" || x.vhost == only) &&
			(!c.has("queue") || x.stream == c.path("queue")) && (!c.has("connection") || x.conn.Name == c.path("connection")) {
			rows = append(rows, new(*v))
		}
	}
	slices.SortFunc(rows, func(a, b *T) int {
		x, y := client(a), client(b)
		return cmp.Or(cmp.Compare(x.vhost, y.vhost), cmp.Compare(x.stream, y.stream), cmp.Compare(x.conn.Name, y.conn.Name), cmp.Compare(x.id, y.id))
	})
	return items(c, s, rows)
}
