package peer

import (
	"context"
	"net"
	"sync"
	"time"
)

// MaxOwnRelays is the number of relays to a node that have a connection of their own. Sharing pays only
// among many streams, because it takes a copy and a goroutine switch for each read.
const MaxOwnRelays = 4

// ownRelayHold is the shortest time for which a relay is counted. A connection's handshake costs more than all else that
// a short relay does, so clients that come and go in quick succession use the shared connection.
const ownRelayHold = time.Second

// OwnRelays counts those relays, by node ID.
type OwnRelays struct {
	mu sync.Mutex
	to map[string]int // guarded by mu
}

// Take counts another relay to a node, unless it has MaxOwnRelays.
func (o *OwnRelays) Take(node string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.to[node] == MaxOwnRelays {
		return false
	}
	if o.to == nil {
		o.to = map[string]int{}
	}
	o.to[node]++
	return true
}

// Release undoes Take.
func (o *OwnRelays) Release(node string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.to[node]--
	if o.to[node] == 0 {
		delete(o.to, node)
	}
}

// Dial connects a relay to a node. The caller calls hangUp once, to close the connection.
func (o *OwnRelays) Dial(ctx context.Context, from *Node, node, service string) (nc net.Conn, hangUp func(), err error) {
	if o.Take(node) {
		if nc, err = from.Dial(ctx, node, service); err == nil {
			return nc, o.hangUpOwn(nc, node), nil
		}
		o.Release(node) // the node may only be slow, which DialShared waits for
	}
	nc, err = from.DialShared(ctx, node, service)
	return nc, func() { _ = nc.Close() }, err
}

// hangUpOwn returns the function that ends a relay which has just got a connection of its own.
func (o *OwnRelays) hangUpOwn(nc net.Conn, node string) func() {
	heldUntil := time.Now().Add(ownRelayHold)
	return func() {
		_ = nc.Close()
		time.AfterFunc(time.Until(heldUntil), func() { o.Release(node) })
	}
}
