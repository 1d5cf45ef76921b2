package broker

import (
	"maps"
	"slices"

	"amqpd/broker/internal/pace"
)

// publishTargets records the queues that a connection has published to, and how fast. A cached route has its
// targets, so a publish pays one addition for each.
type publishTargets struct {
	known   map[uint64]*publishTarget // by queue ID; only the reader writes it, under out.Mu
	counted []*publishTarget          // those with pending messages; only the reader uses it
	pruneAt int                       // the size at which deleted queues are next removed
}

type publishTarget struct {
	pending uint32     // messages of the current read; only the reader uses it
	rate    pace.Meter // guarded by out.Mu
}

// minPruneAt is the least value of publishTargets.pruneAt.
const minPruneAt = 64

// target returns the connection's record for a queue that it publishes to.
func (c *conn) target(q *queueRef) *publishTarget {
	t := &c.targets
	if known := t.known[q.id]; known != nil {
		return known
	}
	view := c.b.state.View()
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	if t.known == nil {
		t.known = map[uint64]*publishTarget{}
	}
	if len(t.known) >= t.pruneAt { // a server may reply to a new queue for each request
		maps.DeleteFunc(t.known, func(id uint64, _ *publishTarget) bool { _, exists := view.QueueByID(id); return !exists })
		t.pruneAt = max(2*len(t.known), minPruneAt)
	}
	t.known[q.id] = new(publishTarget)
	return t.known[q.id]
}

func (t *publishTargets) count(to *publishTarget, messages uint32) {
	if to.pending == 0 {
		t.counted = append(t.counted, to)
	}
	to.pending += messages
}

// countPublish counts a message for its queues, which are those of its route unless its content had a say.
func (c *conn) countPublish(r *route, queues []*queueRef) {
	if len(queues) > 0 && len(queues) == len(r.queues) && &queues[0] == &r.queues[0] {
		for _, to := range r.targets {
			c.targets.count(to, 1)
		}
		return
	}
	for _, q := range queues {
		c.targets.count(c.target(q), 1)
	}
}

// updateRates adds the messages of a read to the rates.
func (c *conn) updateRates(now int64) {
	t := &c.targets
	if len(t.counted) == 0 {
		return
	}
	c.out.Mu.Lock()
	for _, to := range t.counted {
		to.rate.Add(now, to.pending)
		to.pending = 0
	}
	c.out.Mu.Unlock()
	t.counted = t.counted[:0]
}

// PublisherView lists the queues that an open connection has published to.
type PublisherView struct {
	Connection string
	Queues     []uint64  // IDs, possibly of deleted queues
	Rates      []float64 // messages per second to each; empty from a node of an earlier release
}

// EachPublisher calls f for every connection that has published to a queue, until f returns false. The
// view is valid only during the call. No lock is held while f runs.
func (b *Broker) EachPublisher(f func(*PublisherView) bool) {
	var v PublisherView
	now := b.clock()
	for _, c := range b.connections() {
		s := c.session.Load()
		if s == nil || c.origin.relayed {
			continue
		}
		c.out.Mu.Lock()
		v = PublisherView{Connection: s.id.Name, Queues: slices.Sorted(maps.Keys(c.targets.known))}
		for _, id := range v.Queues {
			v.Rates = append(v.Rates, c.targets.known[id].rate.Rate(now))
		}
		c.out.Mu.Unlock()
		if len(v.Queues) > 0 && !f(&v) {
			return
		}
	}
}
