package cluster

import (
	"encoding/json"
	"errors"
	"log"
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
	config.GossipInterval = leaderTick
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
	p.list.Leave(500 * time.Millisecond) // fails harmlessly if no other node is left
	return p.list.Shutdown()
}

// NotifyJoin implements memberlist.EventDelegate.
func (p *pool) NotifyJoin(n *memberlist.Node) { p.NotifyUpdate(n) }

// NotifyUpdate implements memberlist.EventDelegate.
func (p *pool) NotifyUpdate(n *memberlist.Node) {
	h := gossipPeer{id: n.Name, address: n.Address()}
	if n.Name != p.g.id && json.Unmarshal(n.Meta, &h.nodeMeta) == nil {
		p.mu.Lock()
		p.nodes[n.Name] = h
		p.mu.Unlock()
	}
	p.g.changed()
}

// NotifyLeave implements memberlist.EventDelegate.
func (p *pool) NotifyLeave(n *memberlist.Node) {
	p.mu.Lock()
	delete(p.nodes, n.Name)
	p.mu.Unlock()
	p.g.changed()
}
