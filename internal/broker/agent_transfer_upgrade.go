package broker

import (
	"slices"

	"amqpd/internal/broker/peers/peer"
	"amqpd/queue"
)

// Release 0.9.0 takes a transfer's message for an ordinary publish, which pushes messages out of a full queue and has no due time.
// So during an upgrade, a transfer that could suffer from that waits, or is not started.

// awaitsUpgrade reports whether a transferred message must not be forwarded to the queue yet.
func (r *queueRef) awaitsUpgrade(m *batchMessage) bool {
	if r.here() != nil || r.vhost.b.node.Allows(peer.FeatureAfter090) {
		return false
	}
	return m.saved != nil || r.dropsHead()
}

func (r *queueRef) dropsHead() bool {
	s, _ := r.settings()
	return queue.DropsHead(&s)
}

// RunsEarlierRelease reports whether the named node runs release 0.9.0. That release's transfers push messages out of full
// queues, for example.
func (b *Broker) RunsEarlierRelease(node string) bool {
	return !b.node.Allows(peer.FeatureAfter090) && slices.Contains(b.node.Lacking(peer.FeatureAfter090), node)
}

// MayReachDropHead reports whether a transfer may give messages to a queue that drops its oldest ones when it is full. Only the
// messages tell where a redrive or an exchange takes them, so then any queue of the virtual host counts.
func (b *Broker) MayReachDropHead(vhost string, ask *TransferRequest) bool {
	v := b.vhost(vhost)
	if v == nil || ask.Action == TransferDelete {
		return false
	}
	dropsHead := func(name string) bool {
		r := v.queue(name)
		return r != nil && r.dropsHead()
	}
	if ask.ToQueue != nil {
		return dropsHead(*ask.ToQueue)
	}
	for d := range b.state.View().AllQueues(vhost) {
		if d.Name != ask.Queue && dropsHead(d.Name) {
			return true
		}
	}
	return false
}
