package broker

import (
	"context"

	"amqpd/internal/broker/peers/compare"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/stream"
	"amqpd/mirror"
	"amqpd/queue"
)

// ReplicaComparison says how a replica's messages compare with those of its leader.
type ReplicaComparison = compare.Result

// CompareReplicas reads all messages of a queue or stream on all its nodes, and returns a result for each replica but the
// leader. It changes nothing, and stops early if ctx ends.
func (b *Broker) CompareReplicas(ctx context.Context, q *meta.Queue) []ReplicaComparison {
	return b.comparisons.Compare(ctx, q.ID)
}

// compareHost implements compare.Host.
type compareHost struct{ b *Broker }

func (h compareHost) Core(id uint64, f func(*queue.Queue)) {
	follows := h.b.mirrors.Copy(id, func(c *mirror.Copy) {
		if !c.Sweeping() {
			f(c.Core)
		}
	})
	if !follows {
		h.withQueue(id, func(q *localQueue) { f(q.core) })
	}
}

func (h compareHost) Leader(id uint64, f func(*mirror.Leader)) {
	h.withQueue(id, func(q *localQueue) {
		if q.leader != nil {
			f(q.leader)
		}
	})
}

func (h compareHost) Log(id uint64) *stream.Log {
	if r := h.b.queueByID(id); r != nil {
		return r.log.Load()
	}
	return nil
}

// withQueue calls f under the lock of a queue, if this node leads that.
func (h compareHost) withQueue(id uint64, f func(*localQueue)) {
	if q := h.b.ledQueue(id); q != nil {
		q.mu.Lock()
		defer q.mu.Unlock()
		if !q.gone {
			f(q)
		}
	}
}
