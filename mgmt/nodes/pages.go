package nodes

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"amqpd/internal/broker"
)

// A page of the cluster's connections or channels needs only the first ones of each node.

// CompareConnections is the order in which connections are listed.
func CompareConnections(a, b *broker.ConnectionView) int {
	return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Name, b.Name))
}

// CompareChannels is the order in which channels are listed.
func CompareChannels(a, b *broker.ChannelView) int {
	return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Name, b.Name))
}

// FirstConnections calls f for some connections, in no particular order, among which are the first n by CompareConnections.
// It returns the number of the others.
func (a *All) FirstConnections(n int, f func(*broker.ConnectionView)) (omitted int) {
	taken := 0
	for v := range a.own.EachConnection {
		if taken >= n {
			churn := a.own.Churn()
			omitted = max(int(churn.ConnectionsCreated-churn.ConnectionsClosed)-taken, 0)
			break
		}
		taken++
		f(v)
	}
	return omitted + firstOfPeers(a, n, func(p *snapshot) []*broker.ConnectionView { return p.sortedConnections() }, f)
}

// FirstChannels is FirstConnections for channels.
func (a *All) FirstChannels(n int, f func(*broker.ChannelView)) (omitted int) {
	taken, last := 0, ""
	for v := range a.own.EachChannel {
		if taken >= n && v.Conn.Name != last { // a connection's channels come by number, but are listed by name
			churn := a.own.Churn()
			omitted = max(int(churn.ChannelsCreated-churn.ChannelsClosed)-taken, 0)
			break
		}
		taken, last = taken+1, v.Conn.Name
		f(v)
	}
	return omitted + firstOfPeers(a, n, func(p *snapshot) []*broker.ChannelView { return p.sortedChannels() }, f)
}

// firstOfPeers calls f for the first n objects of each peer, with no lock held, and returns the number of the others.
func firstOfPeers[T any](a *All, n int, sorted func(*snapshot) []*T, f func(*T)) (omitted int) {
	var first []*T
	a.each(func(p *snapshot) {
		all := sorted(p)
		taken := min(n, len(all))
		first = append(first, all[:taken]...)
		omitted += len(all) - taken
	})
	for _, v := range first {
		f(v)
	}
	return omitted
}

// sortOnce returns a function that sorts the views at its first call. It must be replaced when they change.
func sortOnce[T any](views map[string]*T, compare func(a, b *T) int) func() []*T {
	return sync.OnceValue(func() []*T { return slices.SortedFunc(maps.Values(views), compare) })
}
