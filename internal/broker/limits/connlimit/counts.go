package connlimit

import (
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
)

// Service returns a node's Counts for one user and virtual host.
const Service = "openings"

// Timeout limits a request to Service. A node that does not reply in time counts
// as zero.
const Timeout = time.Second

// Client identifies a user, or a container of AMQP 1.0, in a virtual host.
type Client struct{ Vhost, User, Container string }

// Counts holds counts or limits: connections to the virtual host, connections of the user,
// channels of the user, connections of the container, and those of them that want to be its only one.
type Counts struct {
	ToVhost, OfUser, Channels, OfContainer, Sole int64

	Reserved int64 // further channels that the node may open without asking again
}

// Unlimited stands for no limit.
const Unlimited = 1 << 62

// LimitsOf returns the limits for a user and virtual host.
func LimitsOf(view *meta.View, who Client) Counts {
	most := Counts{ToVhost: Unlimited, OfUser: Unlimited, Channels: Unlimited}
	if v, there := view.Vhost(who.Vhost); there {
		if n, limited := v.Limit(meta.MaxConnections); limited {
			most.ToVhost = n
		}
	}
	if u, there := view.User(who.User); there {
		if n, limited := u.Limit(meta.MaxConnections); limited {
			most.OfUser = n
		}
		if n, limited := u.Limit(meta.MaxChannels); limited {
			most.Channels = n
		}
	}
	return most
}

// request is a Client as it goes to another node.
type request struct {
	Vhost, User, Container string
	KeepShare              bool // otherwise the node gives up its share of the user's channels
}

// OnPeers returns the sum of the counts on all other nodes.
func OnPeers(node *peer.Node, who Client) Counts {
	sum, _ := askPeers(node, request{who.Vhost, who.User, who.Container, true})
	return sum
}

// askPeers also reports whether all nodes that are up have answered.
func askPeers(node *peer.Node, r request) (sum Counts, complete bool) {
	var asking sync.WaitGroup
	var mu sync.Mutex
	complete = true
	for _, m := range node.Members() {
		if m.Self || !m.Present || m.Witness {
			continue
		}
		asking.Go(func() {
			n, err := peer.AskIfAnswering[Counts](node, m.ID, Service, Timeout, r)
			mu.Lock()
			defer mu.Unlock()
			sum.Add(n)
			complete = complete && err == nil
		})
	}
	asking.Wait()
	return sum, complete
}

// Add adds the counts of another node.
func (n *Counts) Add(other Counts) {
	n.ToVhost += other.ToVhost
	n.OfUser += other.OfUser
	n.Channels += other.Channels
	n.OfContainer += other.OfContainer
	n.Reserved += other.Reserved
	n.Sole += other.Sole
}

// RefuseConnection returns the error for one more connection if n has reached a limit, or nil.
func (n *Counts) RefuseConnection(most Counts, who Client) *amqp.Error {
	const id = amqp.MethodConnectionOpen
	switch {
	case n.ToVhost >= most.ToVhost:
		return amqp.NotAllowed(id, "access to vhost '%s' refused for user '%s': connection limit (%d) is reached",
			who.Vhost, who.User, most.ToVhost).Because(amqp.CauseLimit)
	case n.OfUser >= most.OfUser:
		return amqp.NotAllowed(id, "connection refused for user '%s': user connection limit (%d) is reached",
			who.User, most.OfUser).Because(amqp.CauseLimit)
	}
	return nil
}

// ProtocolCounts describes a node's clients of one protocol.
type ProtocolCounts struct {
	Publishers, Consumers int // now

	// Messages since the node started.
	Published, InConfirmMode, Confirmed uint64
	Returned, Dropped                   uint64 // the unroutable part of Published
	Queueless                           uint64 // delivered to subscribers without a queue
}

// Add adds d to c.
func (c *ProtocolCounts) Add(d *ProtocolCounts) {
	c.Publishers += d.Publishers
	c.Consumers += d.Consumers
	c.Published += d.Published
	c.InConfirmMode += d.InConfirmMode
	c.Confirmed += d.Confirmed
	c.Returned += d.Returned
	c.Dropped += d.Dropped
	c.Queueless += d.Queueless
}
