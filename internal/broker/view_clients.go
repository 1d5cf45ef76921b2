package broker

import (
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/stats/clientrate"
)

// QueueClients lists those who use a queue other than by consuming.
type QueueClients struct {
	Open   []QueueClient
	Closed []ClosedPublishers
}

// QueueClient is an open connection that has published to a queue, or holds messages from basic.get.
type QueueClient struct {
	Name, ClientName, User, State string // as in ConnectionView

	Publishes bool
	Rate      float64 // published messages per second
	Gotten    int     // unacknowledged messages
}

// ClosedPublishers stands for the recently closed connections of one user and host on one node.
type ClosedPublishers = clientrate.Group

const (
	serviceQueueClients = "queue-clients"
	queueClientsTimeout = 300 * time.Millisecond
)

// AllQueueClients returns the clients of the queue with an ID by node name. It lacks the nodes that do not answer.
func (b *Broker) AllQueueClients(id uint64) map[string]QueueClients {
	byNode, _ := peer.AskAllOften[QueueClients](b.node, serviceQueueClients, queueClientsTimeout, id)
	byNode[b.NodeName()] = b.QueueClients(id)
	return byNode
}

// QueueClients returns this node's clients of the queue with an ID.
func (b *Broker) QueueClients(id uint64) QueueClients {
	now, conns := b.clock(), b.stats.byQueue.Of(id)
	open := make([]QueueClient, 0, len(conns))
	var v ConnectionView
	for _, c := range conns {
		rate, publishes := c.targets.Rate(now, id)
		gotten := c.gottenFrom(id)
		if (publishes || gotten > 0) && c.view(&v) {
			open = append(open, QueueClient{v.Name, v.ClientName(), v.User, v.State, publishes, rate, gotten})
		}
	}
	return QueueClients{open, b.stats.departed.Of(now, id)}
}

// gottenFrom counts the unacknowledged messages that basic.get has taken from a queue.
func (c *conn) gottenFrom(queue uint64) (n int) {
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	for _, ch := range c.lists.channels {
		if ch.counts[Get] == 0 {
			continue
		}
		for _, d := range ch.unacked.list {
			n += oneIf(d.src != nil && !d.src.subscribed && d.src.ref != nil && d.src.ref.id == queue)
		}
	}
	return n
}

// noteDeparture keeps the rates of a connection from the given host that has ended.
func (c *conn) noteDeparture(host string) {
	from := c.asClient()
	c.targets.Close(c.b.clock(), &c.b.stats.departed, clientrate.Group{User: from.User, Host: host, Name: from.ProvidedName, Protocol: from.Protocol})
}
