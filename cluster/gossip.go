package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// gossip finds nodes and carries a few bytes of each to all. It decides nothing.
type gossip struct {
	id       string
	port     *gossipPort
	contacts *contacts
	log      *slog.Logger
	changed  func() // called under memberlist's lock: it notes and returns

	mu    sync.Mutex
	pools []*pool // in the order of the secrets; replaced, never changed
	self  rumour
	trips map[string]time.Duration // of the last datagram probe that was answered, by ID
	twins map[string]time.Time     // since when another address claims an ID

	regrouped bell          // pools has changed
	update    chan struct{} // holds an element when self is to be told
	over      chan struct{}
	wait      sync.WaitGroup
}

// rumour is what gossip carries of a node beside its ID and address.
type rumour struct {
	Cluster string `json:"c,omitempty"`
	Name    string `json:"n"`
	Version string `json:"v,omitempty"`
	News    []byte `json:"w,omitempty"`
}

// heardNode is a node that gossip reaches.
type heardNode struct {
	rumour
	id      string
	address string        // at which this node reaches it
	trip    time.Duration // see Member.RoundTrip
}

func (r *rumour) encode() ([]byte, error) {
	b, err := json.Marshal(r)
	if err == nil && len(b) > memberlist.MetaMaxSize {
		err = fmt.Errorf("%d octets about this node are more than gossip carries; its name is too long", len(b))
	}
	return b, err
}

// newGossip prepares to tell of the node id. The port is closed with it.
func newGossip(id string, self rumour, port *gossipPort, contacts *contacts, logger *slog.Logger, changed func()) *gossip {
	return &gossip{
		id: id, port: port, contacts: contacts, log: logger, changed: changed, self: self,
		trips: map[string]time.Duration{}, twins: map[string]time.Time{},
		update: make(chan struct{}, 1), over: make(chan struct{}),
	}
}

// start begins to gossip. Even after an error close has to be called.
func (g *gossip) start() error {
	rekeyed := g.port.streams.keyring.changed.next()
	if err := g.regroup(); err != nil {
		return err
	}
	g.port.reading.Go(g.port.read)
	g.wait.Go(func() { g.run(rekeyed) })
	return nil
}

func (g *gossip) poolsNow() []*pool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pools
}

// regroup gives each secret of the keyring a pool, and leaves all others.
func (g *gossip) regroup() (err error) {
	before := g.poolsNow()
	var pools []*pool
	for _, k := range g.port.streams.keyring.all() {
		if i := slices.IndexFunc(before, func(p *pool) bool { return p.label == k.label }); i >= 0 {
			pools = append(pools, before[i])
		} else if p, failed := g.newPool(k); failed == nil {
			pools = append(pools, p)
		} else {
			err = errors.Join(err, failed)
		}
	}
	g.mu.Lock()
	g.pools = pools
	g.mu.Unlock()
	g.regrouped.ring()
	for _, p := range before {
		if !slices.Contains(pools, p) {
			err = errors.Join(err, p.close())
		}
	}
	return err
}

// debugLines logs what a library writes for those who look for its faults.
type debugLines struct{ log *slog.Logger }

func (d debugLines) Write(p []byte) (int, error) {
	d.log.Debug("gossip", "said", string(p))
	return len(p), nil
}

// tell changes what is told of this node.
func (g *gossip) tell(change func(*rumour)) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	next := g.self
	change(&next)
	if _, err := next.encode(); err != nil {
		return err
	}
	g.self = next
	select {
	case g.update <- struct{}{}:
	default:
	}
	return nil
}

// run hands changes of this node and of its secrets to memberlist, which may take its time.
func (g *gossip) run(rekeyed <-chan struct{}) {
	for {
		select {
		case <-g.update:
			for _, p := range g.poolsNow() {
				p.list.UpdateNode(time.Second) // what does not arrive now arrives with the next exchange
			}
		case <-rekeyed:
			rekeyed = g.port.streams.keyring.changed.next()
			if err := g.regroup(); err != nil {
				g.log.Error("gossip cannot follow the change of secrets", "err", err)
			}
		case <-g.over:
			return
		}
	}
}

// join exchanges what is known, over TCP, with the nodes at addresses, which are IPs with ports. It leaves out
// those that answer datagrams. So news gets around, more slowly, even where only the TCP port is open.
func (g *gossip) join(addresses []string) {
	var joining sync.WaitGroup
	for _, p := range g.poolsNow() {
		heard := g.heardIn(p)
		for _, address := range addresses {
			if !slices.ContainsFunc(heard, func(h heardNode) bool { return h.address == address && h.trip > 0 }) {
				joining.Go(func() { p.list.Join([]string{address}) })
			}
		}
	}
	joining.Wait()
}

// heard returns the nodes that gossip reaches, without this one.
func (g *gossip) heard() []heardNode { return g.heardIn(g.poolsNow()...) }

func (g *gossip) heardIn(pools ...*pool) []heardNode {
	var all []heardNode
	for _, p := range pools {
		p.mu.Lock()
		for id, h := range p.nodes {
			if !slices.ContainsFunc(all, func(other heardNode) bool { return other.id == id }) {
				all = append(all, h)
			}
		}
		p.mu.Unlock()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, h := range all {
		all[i].address, all[i].trip = g.port.route(h.id, h.address), g.trips[h.id]
	}
	return all
}

// close tells the others that this node goes.
func (g *gossip) close() (err error) {
	close(g.over)
	g.wait.Wait()
	for _, p := range g.poolsNow() {
		err = errors.Join(err, p.close())
	}
	return errors.Join(err, g.port.close())
}

// ours tells whether a node that memberlist hears of may be a member. A node without a cluster
// may be.
func (g *gossip) ours(n *memberlist.Node) error {
	var r rumour
	if err := json.Unmarshal(n.Meta, &r); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if r.Cluster == "" || g.self.Cluster == "" || r.Cluster == g.self.Cluster {
		return nil
	}
	g.port.streams.strangers.met(&net.UDPAddr{IP: n.Addr, Port: int(n.Port)}, foreign)
	return errors.New("of another cluster")
}

// NotifyAlive is memberlist.AliveDelegate.NotifyAlive.
func (g *gossip) NotifyAlive(n *memberlist.Node) error { return g.ours(n) }

// NotifyMerge is memberlist.MergeDelegate.NotifyMerge.
func (g *gossip) NotifyMerge(nodes []*memberlist.Node) error {
	for _, n := range nodes {
		if err := g.ours(n); err != nil {
			return err
		}
	}
	return nil
}

// NotifyConflict is memberlist.ConflictDelegate.NotifyConflict. A node that has just moved is in
// conflict with its old address until that is given up.
func (g *gossip) NotifyConflict(existing, other *memberlist.Node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	since, ok := g.twins[other.Name]
	switch now := time.Now(); {
	case !ok || now.Sub(since) > 3*time.Minute:
		g.twins[other.Name] = now
	case now.Sub(since) > time.Minute:
		delete(g.twins, other.Name)
		g.log.Error("two nodes have the same ID: one of them runs on a copy of the other's data directory, which loses data; stop it and give it an empty one",
			"id", other.Name, "one", existing.Address(), "other", other.Address())
	}
}

// NotifyPingComplete is memberlist.PingDelegate.NotifyPingComplete.
func (g *gossip) NotifyPingComplete(other *memberlist.Node, trip time.Duration, _ []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.trips[other.Name] = trip
}

// AckPayload is memberlist.PingDelegate.AckPayload.
func (g *gossip) AckPayload() []byte { return nil }

// NodeMeta is memberlist.Delegate.NodeMeta.
func (g *gossip) NodeMeta(int) []byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	b, _ := g.self.encode() // tell has looked at it
	return b
}

// LocalState is memberlist.Delegate.LocalState. It passes on the addresses that their owners do not know.
func (g *gossip) LocalState(bool) []byte {
	b, _ := json.Marshal(g.contacts.detours()) // a map of strings
	return b
}

// MergeRemoteState is memberlist.Delegate.MergeRemoteState.
func (g *gossip) MergeRemoteState(state []byte, _ bool) {
	var detours map[string]string
	if json.Unmarshal(state, &detours) == nil {
		g.contacts.hint(detours)
	}
}

// NotifyMsg is memberlist.Delegate.NotifyMsg. There are no messages.
func (g *gossip) NotifyMsg([]byte) {}

// GetBroadcasts is memberlist.Delegate.GetBroadcasts.
func (g *gossip) GetBroadcasts(int, int) [][]byte { return nil }
