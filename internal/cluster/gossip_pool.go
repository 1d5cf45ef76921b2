package cluster

import (
	"encoding/json"
	"errors"
	"log"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// pool is the gossip group of the nodes that share one secret. A memberlist's label is derived from
// the secret and fixed at creation, so a node joins one pool for each secret that it accepts.
type pool struct {
	label string
	list  *memberlist.Memberlist
	g     *gossip

	mu sync.Mutex
	// nodes holds copies of the members by ID, made under memberlist's lock. The result of
	// Memberlist.Members is not safe to read concurrently.
	nodes map[string]gossipPeer
	own   string // this node's metadata as memberlist has it
}

func (g *gossip) newPool(k *keys) (*pool, error) {
	transport, err := g.port.transport(k.label)
	if err != nil {
		return nil, err
	}
	p := &pool{label: k.label, g: g, nodes: map[string]gossipPeer{}}
	config := memberlist.DefaultLANConfig()
	config.Name = g.id
	config.Transport = transport
	config.Label, config.SecretKey = k.label, k.gossip
	config.EnableCompression = false // it allocates 64 KiB for each packet, and most have under 200 bytes
	// These timers share the wake-ups of a member's heartbeats. The suspicion lasts about as long as by default.
	config.GossipInterval, config.ProbeTimeout, config.ProbeInterval = heartbeatInterval, 2*heartbeatInterval, 4*heartbeatInterval
	config.SuspicionMult = 3
	config.TCPTimeout = 5 * time.Second
	config.DeadNodeReclaimTime = time.Second // a container may return with a different address
	config.Events, config.Delegate, config.Ping = p, g, g
	config.Alive, config.Merge, config.Conflict = g, g, g
	config.Logger = log.New(debugLines{g.log}, "", 0)
	if p.list, err = memberlist.Create(config); err != nil {
		return nil, errors.Join(err, transport.Shutdown())
	}
	return p, nil
}

// close announces that this node is leaving the pool.
func (p *pool) close() error {
	p.hurry(func() { p.list.Leave(500 * time.Millisecond) }) // fails harmlessly if no other node is left
	return p.list.Shutdown()
}

// hurry calls broadcast, which returns when memberlist has sent a message often enough. Meanwhile it pings a few members,
// because a ping carries such messages too, and the next round of gossip may be far away.
func (p *pool) hurry(broadcast func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		broadcast()
	}()
	for {
		select {
		case <-done:
			return
		case <-time.After(leaderTick / 4):
			p.pingSome()
		}
	}
}

// pingSome pings as many members as a round of gossip reaches. It does not wait for their answers.
func (p *pool) pingSome() {
	p.mu.Lock()
	defer p.mu.Unlock()
	left := 3
	for id, other := range p.nodes {
		address, err := netip.ParseAddrPort(other.address)
		if err == nil && left > 0 {
			left--
			go p.list.Ping(id, net.UDPAddrFromAddrPort(address))
		}
	}
}

// announces reports whether memberlist has the given metadata for this node.
func (p *pool) announces(meta []byte) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.own == string(meta)
}

// NotifyJoin implements memberlist.EventDelegate.
func (p *pool) NotifyJoin(n *memberlist.Node) { p.NotifyUpdate(n) }

// NotifyUpdate implements memberlist.EventDelegate.
func (p *pool) NotifyUpdate(n *memberlist.Node) {
	h := gossipPeer{id: n.Name, address: n.Address()}
	p.mu.Lock()
	if n.Name == p.g.id {
		p.own = string(n.Meta)
	} else if json.Unmarshal(n.Meta, &h.nodeMeta) == nil {
		p.nodes[n.Name] = h
	}
	p.mu.Unlock()
	p.g.changed()
}

// NotifyLeave implements memberlist.EventDelegate.
func (p *pool) NotifyLeave(n *memberlist.Node) {
	p.mu.Lock()
	delete(p.nodes, n.Name)
	p.mu.Unlock()
	p.g.endConflict(n.Name)
	p.g.changed()
}
