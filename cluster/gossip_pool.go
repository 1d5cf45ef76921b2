package cluster

import (
	"encoding/json"
	"errors"
	"log"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// pool is the gossip among the nodes that know one secret. memberlist fixes its label, which is derived from the
// secret, when it is created; so a node is in one pool for each secret that it accepts.
type pool struct {
	label string
	list  *memberlist.Memberlist
	g     *gossip

	mu sync.Mutex
	// nodes are copies, by ID, made while memberlist holds its lock. What Memberlist.Members returns changes
	// under the reader.
	nodes map[string]heardNode
}

func (g *gossip) newPool(k *keys) (*pool, error) {
	transport, err := g.port.transport(k.label)
	if err != nil {
		return nil, err
	}
	p := &pool{label: k.label, g: g, nodes: map[string]heardNode{}}
	config := memberlist.DefaultLANConfig()
	config.Name = g.id
	config.Transport = transport
	config.Label, config.SecretKey = k.label, k.gossip
	config.TCPTimeout = 5 * time.Second
	config.DeadNodeReclaimTime = time.Second // a container comes back under another address
	config.Events, config.Delegate, config.Ping = p, g, g
	config.Alive, config.Merge, config.Conflict = g, g, g
	config.Logger = log.New(debugLines{g.log}, "", 0)
	if p.list, err = memberlist.Create(config); err != nil {
		return nil, errors.Join(err, transport.Shutdown())
	}
	return p, nil
}

// close tells the others that this node leaves the pool.
func (p *pool) close() error {
	p.list.Leave(500 * time.Millisecond) // in vain if nobody is left
	return p.list.Shutdown()
}

// NotifyJoin is memberlist.EventDelegate.NotifyJoin.
func (p *pool) NotifyJoin(n *memberlist.Node) { p.NotifyUpdate(n) }

// NotifyUpdate is memberlist.EventDelegate.NotifyUpdate.
func (p *pool) NotifyUpdate(n *memberlist.Node) {
	h := heardNode{id: n.Name, address: n.Address()}
	if n.Name != p.g.id && json.Unmarshal(n.Meta, &h.rumour) == nil {
		p.mu.Lock()
		p.nodes[n.Name] = h
		p.mu.Unlock()
	}
	p.g.changed()
}

// NotifyLeave is memberlist.EventDelegate.NotifyLeave.
func (p *pool) NotifyLeave(n *memberlist.Node) {
	p.mu.Lock()
	delete(p.nodes, n.Name)
	p.mu.Unlock()
	p.g.changed()
}
