package broker

import "amqpd/internal/broker/clients/connindex"

type publishTarget = connindex.Target[*conn]

// target returns the connection's record for a queue that it publishes to.
func (c *conn) target(q *queueRef) *publishTarget { return c.targets.Use(q.id, true, c.queueExists) }

func (c *conn) queueExists(id uint64) bool {
	_, exists := c.b.state.View().QueueByID(id)
	return exists
}

// countPublish counts a message for its queues, which are those of its route unless its content had a say.
func (c *conn) countPublish(r *route, queues []*queueRef) {
	if len(queues) > 0 && len(queues) == len(r.queues) && &queues[0] == &r.queues[0] {
		for _, to := range r.targets {
			c.targets.Count(to, 1)
		}
		return
	}
	for _, q := range queues {
		c.targets.Count(c.target(q), 1)
	}
}

// PublisherView lists the queues that an open connection has published to.
type PublisherView struct {
	Connection string
	Queues     []uint64  // IDs, possibly of deleted queues
	Rates      []float64 // messages per second to each
}

// EachPublisher calls f for every connection that has published to a queue, until f returns false. The
// view is valid only during the call. No lock is held while f runs.
func (b *Broker) EachPublisher(f func(*PublisherView) bool) {
	var v PublisherView
	now := b.clock()
	for c := range b.stats.open.All {
		v.Connection = c.name
		v.Queues, v.Rates = c.targets.Rates(now)
		if len(v.Queues) > 0 && !f(&v) {
			return
		}
	}
}
