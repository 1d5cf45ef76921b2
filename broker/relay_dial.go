package broker

import (
	"context"
	"net"
	"sync"

	"amqpd/broker/internal/peer"
)

// maxOwnRelays is the number of relays to a node that have a connection of their own. Sharing pays only
// among many streams, because it takes a copy and a goroutine switch for each read.
const maxOwnRelays = 4

// ownRelays counts those relays, by node ID.
type ownRelays struct {
	mu sync.Mutex
	to map[string]int // guarded by mu
}

// take counts another relay to a node, unless it has maxOwnRelays.
func (o *ownRelays) take(node string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.to[node] == maxOwnRelays {
		return false
	}
	if o.to == nil {
		o.to = map[string]int{}
	}
	o.to[node]++
	return true
}

func (o *ownRelays) release(node string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.to[node]--; o.to[node] == 0 {
		delete(o.to, node)
	}
}

// dialRelay connects a relay to a node. If own is true, the caller must release its count in ownRelays.
func (b *Broker) dialRelay(ctx context.Context, node string) (nc net.Conn, own bool, err error) {
	if b.node.Enabled(peer.FeatureSharedRelays) && b.peers.ownRelays.take(node) {
		if nc, err = b.node.Dial(ctx, node, serviceRelay); err == nil {
			return nc, true, nil
		}
		b.peers.ownRelays.release(node) // the node may only be slow, which DialShared waits for
	}
	nc, err = b.node.DialShared(ctx, node, serviceRelay)
	return nc, false, err
}
