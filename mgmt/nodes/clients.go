package nodes

import (
	"slices"
	"sync"

	"amqpd/internal/broker"
)

// The connections, channels and consumers of other nodes are available after a Look that wanted
// Clients. Views are immutable.

// EachConnection calls f for every connection in the cluster, in no particular order, until f returns
// false.
func (a *All) EachConnection(f func(*broker.ConnectionView) bool) {
	eachOf(a, a.own.EachConnection, func(p *snapshot) map[string]*broker.ConnectionView { return p.connections }, f)
}

// EachChannel calls f for every channel in the cluster, until f returns false.
func (a *All) EachChannel(f func(*broker.ChannelView) bool) {
	eachOf(a, a.own.EachChannel, func(p *snapshot) map[string]*broker.ChannelView { return p.channels }, f)
}

// EachConsumer calls f for every consumer in the cluster, until f returns false.
func (a *All) EachConsumer(f func(*broker.ConsumerView) bool) {
	eachOf(a, a.own.EachConsumer, func(p *snapshot) map[string]*broker.ConsumerView { return p.consumers }, f)
}

// EachPublisher calls f for every publishing connection in the cluster, until f returns false. It needs a
// Look that wanted Publishers.
func (a *All) EachPublisher(f func(*broker.PublisherView) bool) {
	eachOf(a, a.own.EachPublisher, func(p *snapshot) map[string]*broker.PublisherView { return p.publishers }, f)
}

// EachStreamPublisher calls f for every publisher of the stream protocol in the cluster, until f returns
// false. It needs a Look that wanted Streams.
func (a *All) EachStreamPublisher(f func(*broker.StreamPublisherView) bool) {
	eachOf(a, a.own.EachStreamPublisher, func(p *snapshot) map[string]*broker.StreamPublisherView { return p.streamPublishers }, f)
}

// EachSubscription is like EachStreamPublisher for subscriptions.
func (a *All) EachSubscription(f func(*broker.StreamConsumerView) bool) {
	eachOf(a, a.own.EachSubscription, func(p *snapshot) map[string]*broker.StreamConsumerView { return p.subscriptions }, f)
}

// eachOf calls f for the objects of this node, then for those of its peers.
func eachOf[T any](a *All, own func(func(*T) bool), said func(*snapshot) map[string]*T, f func(*T) bool) {
	more := true
	own(func(v *T) bool { more = f(v); return more })
	if !more {
		return
	}
	var list []*T
	a.each(func(p *snapshot) {
		for _, v := range said(p) {
			list = append(list, v)
		}
	})
	for _, v := range list {
		if !f(v) {
			return
		}
	}
}

// Connection returns an open connection by name.
func (a *All) Connection(name string) (v broker.ConnectionView, ok bool) {
	if v, ok = a.own.Connection(name); !ok {
		a.each(func(p *snapshot) { find(p.connections, name, &v, &ok) })
	}
	return v, ok
}

// ChannelsOf is EachChannel for one connection.
func (a *All) ChannelsOf(connection string, f func(*broker.ChannelView) bool) {
	if !a.own.ChannelsOf(connection, f) {
		a.EachChannel(func(v *broker.ChannelView) bool { return v.Conn.Name != connection || f(v) })
	}
}

// Channel returns a channel by name.
func (a *All) Channel(name string) (v broker.ChannelView, ok bool) {
	if v, ok = a.own.Channel(name); !ok {
		a.each(func(p *snapshot) { find(p.channels, name, &v, &ok) })
	}
	return v, ok
}

func find[T any](in map[string]*T, name string, v *T, ok *bool) {
	if found := in[name]; found != nil {
		*v, *ok = *found, true
	}
}

// ConsumersOf lists the consumers of a channel. Its queues may be on several nodes.
func (a *All) ConsumersOf(channel string) (list []broker.ConsumerView) {
	a.own.ConsumersOf(channel, func(v *broker.ConsumerView) bool {
		list = append(list, *v)
		return true
	})
	a.each(func(p *snapshot) { list = appendViews(list, p.consumersByChannel()[channel]) })
	return list
}

// QueueConsumers lists the consumers of a queue, oldest first if the queue is on this node. Those of a
// stream are on their clients' nodes.
func (a *All) QueueConsumers(vhost, queue string) []broker.ConsumerView {
	list := a.own.QueueConsumers(vhost, queue)
	if len(list) == 0 || list[0].ReadsStream {
		a.each(func(p *snapshot) { list = appendViews(list, p.consumersByQueue()[consumedQueue{vhost, queue}]) })
	}
	return list
}

type consumedQueue struct{ vhost, name string }

// groupOnce returns a function that groups the views by a key at its first call. It must be replaced when they change.
func groupOnce[K comparable, T any](views map[string]*T, keyOf func(*T) K) func() map[K][]*T {
	return sync.OnceValue(func() map[K][]*T {
		groups := map[K][]*T{}
		for _, v := range views {
			key := keyOf(v)
			groups[key] = append(groups[key], v)
		}
		return groups
	})
}

func appendViews[T any](list []T, views []*T) []T {
	list = slices.Grow(list, len(views))
	for _, v := range views {
		list = append(list, *v)
	}
	return list
}

// VisitOwnClients calls [broker.Broker.VisitClients] on this node.
func (a *All) VisitOwnClients(cursor uint64, connection func(*broker.ConnectionView), channel func(*broker.ChannelView)) uint64 {
	return a.own.VisitClients(cursor, connection, channel)
}

// HasRemoteClients reports whether EachConnection currently includes connections of other nodes.
func (a *All) HasRemoteClients() (some bool) {
	a.each(func(p *snapshot) { some = some || len(p.connections) > 0 })
	return some
}
