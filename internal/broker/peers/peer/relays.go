package peer

import (
	"context"
	"net"
	"sync"
)

// MaxOwnRelays is the number of relays to a node that have a connection of their own. Sharing pays only
// among many streams, because it takes a copy and a goroutine switch for each read.
const MaxOwnRelays = 4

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

// Dial connects a relay to a node. If own is true, the caller must call Release.
func (o *OwnRelays) Dial(ctx context.Context, from *Node, node, service string) (nc net.Conn, own bool, err error) {
	if o.Take(node) {
		if nc, err = from.Dial(ctx, node, service); err == nil {
			return nc, true, nil
		}
		o.Release(node) // the node may only be slow, which DialShared waits for
	}
	nc, err = from.DialShared(ctx, node, service)
	return nc, false, err
}
