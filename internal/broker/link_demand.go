package broker

import "amqpd/queue"

// Demand says whether a queue could use messages from another broker.
type Demand uint8

// The kinds of Demand. A consumer with a negative priority does not count, because federation links have one.
const (
	NoConsumers   Demand = iota
	ConsumersBusy        // the queue has ready messages, or no consumer has room for one
	ConsumersIdle        // the queue is empty, and a consumer has room
)

// QueueDemand returns the Demand of a queue. One that this node does not lead has NoConsumers.
func (b *Broker) QueueDemand(vhost, name string) Demand {
	v := b.vhost(vhost)
	if v == nil {
		return NoConsumers
	}
	q := v.local(name)
	if q == nil {
		return NoConsumers
	}
	return q.demand()
}

// QueuelessKeys returns the keys with which subscribers without a queue listen to an exchange, on any node.
func (b *Broker) QueuelessKeys(vhost, exchange string) []string { return b.taps.Keys(vhost, exchange) }

// WatchQueuelessKeys signals changed whenever the result of QueuelessKeys changes, until stop is called.
func (b *Broker) WatchQueuelessKeys(vhost, exchange string, changed chan<- struct{}) (stop func()) {
	return b.taps.Watch(vhost, exchange, changed)
}

func (q *localQueue) demand() (d Demand) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return NoConsumers
	}
	empty := q.core.Ready() == 0 && !q.core.Paused()
	q.core.EachConsumer(func(c *queue.Consumer) bool {
		if c.Priority < 0 {
			return true
		}
		if d = ConsumersBusy; empty && c.HasRoom() {
			d = ConsumersIdle
		}
		return empty && d != ConsumersIdle
	})
	return d
}
