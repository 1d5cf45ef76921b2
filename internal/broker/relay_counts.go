package broker

import (
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
)

// Many clients connect, declare a queue, publish and leave. They need only two numbers from the queue's node, for which a
// request is much cheaper than a relay. It covers the ordinary case, and leaves all failures to the relay.
const (
	serviceCounts = "queue-counts"
	countsTimeout = time.Second
)

type countsRequest struct {
	Queue uint64
	From  peer.Process
	After uint64 // the forwarded message that must arrive first, or 0

	Renew   bool `json:",omitempty"` // see localQueue.renew
	Letters bool `json:",omitempty"` // it asks only for Routing
}

type queueCounts struct {
	Ready, Consumers int
	Known            bool
	Routing          bool `json:",omitempty"` // see Broker.stillRouting
}

// askCounts asks the node of a remote queue. A client with relays does not, because it would overtake its own settlements.
func (c *conn) askCounts(q *queueRef, renew bool) (n queueCounts) {
	node, at := c.b.node, q.home()
	if node.Single() || !at.led || at.node == node.ID() || c.origin.relayed || len(c.remote.relays) > 0 {
		return n
	}
	request := countsRequest{Queue: q.id, From: node.Self(), After: c.unackedForward(at.node), Renew: renew}
	c.batch.wait(func() { n, _ = peer.AskOften[queueCounts](node, at.node, serviceCounts, countsTimeout, request) })
	return n
}

// answer is the other node's side of askCounts.
func (r countsRequest) answer(b *Broker) (n queueCounts) {
	if r.Letters {
		return queueCounts{Routing: b.stillRouting(r.Queue)}
	}
	b.peers.arrivals.Await(cluster.Peer{ID: r.From.Node, Process: r.From.Process}, r.After, b.node.Context().Done())
	ref := b.queueByID(r.Queue)
	if _, current := b.node.Lease(); !current || ref == nil {
		return n
	}
	t := b.acquire()
	defer b.release(t)
	if q := ref.here(); q != nil && q.awaitTakeover(t) && (!r.Renew || q.renew(t) == nil) {
		n.Ready, n.Consumers, n.Known = q.declared(t)
		n.Known = n.Known && q.countIsFinal(t.now)
	}
	return n
}
