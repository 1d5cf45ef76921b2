package broker

import (
	"time"

	"amqpd/broker/internal/pace"
	"amqpd/broker/internal/peer"
)

// QueueClients lists those who use a queue other than by consuming.
type QueueClients struct {
	Publishers map[string]float64 // messages per second, by the name of an open connection
	Gotten     map[string]int     // unacknowledged messages from basic.get, likewise
	Closed     []ClosedPublishers
}

// ClosedPublishers stands for the recently closed connections of one user and host on one node.
type ClosedPublishers = pace.Group

const (
	serviceQueueClients = "queue-clients"
	queueClientsTimeout = 300 * time.Millisecond
)

// AllQueueClients returns the clients of the queue with an ID by node name. The result is not complete if a node does
// not answer, or runs an earlier release, where only EachPublisher works.
func (b *Broker) AllQueueClients(id uint64) (byNode map[string]QueueClients, complete bool) {
	byNode, missing := peer.AskAllOften[QueueClients](b.node, peer.FeatureQueueClients, serviceQueueClients, queueClientsTimeout, id)
	byNode[b.NodeName()] = b.QueueClients(id)
	return byNode, len(missing) == 0
}

// QueueClients returns this node's clients of the queue with an ID.
func (b *Broker) QueueClients(id uint64) QueueClients {
	now, conns := b.clock(), b.stats.byQueue.Of(id)
	v := QueueClients{make(map[string]float64, len(conns)), map[string]int{}, b.stats.departed.Of(now, id)}
	for _, c := range conns {
		v.add(c, now, id)
	}
	return v
}

func (v *QueueClients) add(c *conn, now int64, queue uint64) {
	if rate, publishes := c.targets.Rate(now, queue); publishes {
		v.Publishers[c.name] = rate
	}
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	for _, ch := range c.lists.channels {
		if ch.counts[Get] == 0 {
			continue
		}
		for _, d := range ch.unacked.list {
			if d.src != nil && !d.src.subscribed && d.src.ref != nil && d.src.ref.id == queue {
				v.Gotten[c.name]++
			}
		}
	}
}

// noteDeparture keeps the rates of a connection from the given host that has ended.
func (c *conn) noteDeparture(host string) {
	from := c.asClient()
	c.targets.Close(c.b.clock(), &c.b.stats.departed, pace.Group{User: from.User, Host: host, Name: from.ProvidedName, Protocol: from.Protocol})
}
