package broker

import (
	"math/rand/v2"

	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/mirror"
)

// A forwarded message has a stamp for each of its queues: the next of the consecutive numbers that this
// process gives to its messages for that queue. A resend has the same stamp, whichever node it goes to,
// so the queue recognises it by its receipts (mirror/receipts.go).
//
// On the wire the stamps follow the queue IDs and are counted with them. They are above all queue IDs.

// firstStamp is the lowest stamp.
const firstStamp = 1 << 63

// nextStamp returns the stamp for a new message to the queue. The first one is random, so that two
// handles of a queue never repeat each other's, even under the same origin.
func (r *queueRef) nextStamp() uint64 {
	if r.stamp.Load() == 0 {
		r.stamp.CompareAndSwap(0, firstStamp+rand.Uint64N(1<<62))
	}
	return r.stamp.Add(1)
}

// origin returns the origin of the messages that this process forwards.
func (b *Broker) origin() uint64 {
	if n, ok := b.state.View().Node(b.node.ID()); ok {
		return forwardwire.Origin(b.node.ID(), n.Process)
	}
	return 0
}

// appendStamps appends a stamp for each link that belongs to f. A rerouted message keeps its stamp. A
// message from another node gets a new one, because this node becomes its origin.
func (f *forwarder) appendStamps(list []uint64, t *batch, links []remoteLink) []uint64 {
	for i := range links {
		switch l := &links[i]; {
		case l.by != f:
		case l.stamp != 0 && t.receiver == nil:
			list = append(list, t.producerLifeOf(l.msg).stamp(l.stamp))
		default:
			list = append(list, l.q.nextStamp())
		}
	}
	return list
}

// publishStamped is publishOne for a message with a stamp from t.origin. If the queue has accepted the
// message before, it only makes the ack wait for the disk, as awaitReplicas does for the replicas.
// REQUIRES mu.
func (q *localQueue) publishStamped(t *batch, m *batchMessage, stamp uint64) {
	if q.receipts == nil {
		q.receipts = new(mirror.Receipts)
	}
	if q.receipts.Has(t.origin, stamp) {
		m.routed, m.logged = true, true
		t.b.stats.drops.Add(undelivered.Resent, 1)
		return
	}
	byOthers := m.refused
	m.refused = false
	if q.publishOne(t, m); !m.refused {
		q.receipts.Add(mirror.Receipt{Origin: t.origin, From: stamp, To: stamp})
		if q.leader != nil {
			q.leader.Received(t.origin, stamp)
		}
	}
	m.refused = m.refused || byOthers
}
