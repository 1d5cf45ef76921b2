package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// gossip discovers nodes and spreads a few bytes of metadata about each. No decision depends on it.
type gossip struct {
	id       string
	port     *gossipPort
	contacts *contacts
	log      *slog.Logger
	changed  func() // called under memberlist's lock, so it must not block

	mu        sync.Mutex
	pools     []*pool // in the order of the secrets; copy-on-write
	self      nodeMeta
	trips     map[string]time.Duration // round-trip time of the last answered UDP probe, by ID
	conflicts map[string]time.Time     // when a second address was first seen to claim each ID

	regrouped notifier      // notified when pools changes
	update    chan struct{} // signals that self must be broadcast
	over      chan struct{}
	wait      sync.WaitGroup
}

// nodeMeta is the metadata that gossip carries for a node, besides its ID and address.
type nodeMeta struct {
	Cluster string `json:"c,omitempty"`
	Name    string `json:"n"`
	Version string `json:"v,omitempty"`
	News    []byte `json:"w,omitempty"`
}

// gossipPeer is a node that gossip reaches.
type gossipPeer struct {
	nodeMeta
	id      string
	address string        // the address at which this node reaches the peer
	trip    time.Duration // see Member.RoundTrip
}

func (r *nodeMeta) encode() ([]byte, error) {
	b, err := json.Marshal(r)
	if err == nil && len(b) > memberlist.MetaMaxSize {
		err = fmt.Errorf("this node's metadata (%d bytes) exceeds the gossip limit; its name is too long", len(b))
	}
	return b, err
}

// newGossip returns the gossip for node id. Closing it also closes port.
func newGossip(id string, self nodeMeta, port *gossipPort, contacts *contacts, logger *slog.Logger, changed func()) *gossip {
	return &gossip{
		id: id, port: port, contacts: contacts, log: logger, changed: changed, self: self,
		trips: map[string]time.Duration{}, conflicts: map[string]time.Time{},
		update: make(chan struct{}, 1), over: make(chan struct{}),
	}
}

// start starts gossiping. The caller must call close even if start fails.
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

// regroup joins a pool for each secret in the keyring and leaves all other pools.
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
	g.regrouped.notify()
	for _, p := range before {
		if !slices.Contains(pools, p) {
			err = errors.Join(err, p.close())
		}
	}
	return err
}

// debugLines forwards a library's log output at debug level.
type debugLines struct{ log *slog.Logger }

func (d debugLines) Write(p []byte) (int, error) {
	d.log.Debug("gossip", "said", string(p))
	return len(p), nil
}

// updateMeta changes this node's metadata and schedules a broadcast.
func (g *gossip) updateMeta(change func(*nodeMeta)) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	next := g.self
	change(&next)
	if _, err := next.encode(); err != nil {
		return err
	}
	g.self = next
	signal(g.update)
	return nil
}

// run passes changes of the metadata and the secrets to memberlist, whose calls may block.
func (g *gossip) run(rekeyed <-chan struct{}) {
	for {
		select {
		case <-g.update:
			for _, p := range g.poolsNow() {
				p.hurry(func() { p.list.UpdateNode(time.Second) }) // a missed update arrives with the next state exchange
				if !p.announces(g.NodeMeta(0)) {                   // memberlist drops an update if it refutes a suspicion at that moment
					signal(g.update)
				}
			}
		case <-rekeyed:
			rekeyed = g.port.streams.keyring.changed.next()
			if err := g.regroup(); err != nil {
				g.log.Error("cannot apply the new secrets to gossip", "err", err)
			}
		case <-g.over:
			return
		}
	}
}

// join exchanges state over TCP with the nodes at addresses, given as IP:port. It skips nodes that
// answer UDP probes. Metadata therefore spreads, more slowly, even if only the TCP port is open. One
// exchange tells of all nodes that the peer knows, so only a few of the known nodes are contacted.
func (g *gossip) join(addresses []string) {
	var joining sync.WaitGroup
	for _, p := range g.poolsNow() {
		joining.Go(func() {
			var known atomic.Int32
			paced(addresses, func(address string) {
				heard := g.peersIn(p)
				i := slices.IndexFunc(heard, func(h gossipPeer) bool { return h.address == address })
				if i < 0 || heard[i].trip == 0 && known.Add(1) <= pacedWidth {
					p.list.Join([]string{address})
				}
			})
		})
	}
	joining.Wait()
}

// peers returns the other nodes that gossip reaches.
func (g *gossip) peers() []gossipPeer { return g.peersIn(g.poolsNow()...) }

func (g *gossip) peersIn(pools ...*pool) []gossipPeer {
	var all []gossipPeer
	for _, p := range pools {
		p.mu.Lock()
		for id, h := range p.nodes {
			if !slices.ContainsFunc(all, func(other gossipPeer) bool { return other.id == id }) {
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

// close announces that this node is leaving and stops gossiping.
func (g *gossip) close() (err error) {
	close(g.over)
	g.wait.Wait()
	for _, p := range g.poolsNow() {
		err = errors.Join(err, p.close())
	}
	return errors.Join(err, g.port.close())
}

// checkCluster returns an error if n belongs to a different cluster. A node without a cluster is
// accepted.
func (g *gossip) checkCluster(n *memberlist.Node) error {
	var r nodeMeta
	if err := json.Unmarshal(n.Meta, &r); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if r.Cluster == "" || g.self.Cluster == "" || r.Cluster == g.self.Cluster {
		return nil
	}
	g.port.streams.rejections.report(&net.UDPAddr{IP: n.Addr, Port: int(n.Port)}, foreign)
	return errors.New("the node belongs to another cluster")
}

// NotifyAlive implements memberlist.AliveDelegate.
func (g *gossip) NotifyAlive(n *memberlist.Node) error { return g.checkCluster(n) }

// NotifyMerge implements memberlist.MergeDelegate.
func (g *gossip) NotifyMerge(nodes []*memberlist.Node) error {
	for _, n := range nodes {
		if err := g.checkCluster(n); err != nil {
			return err
		}
	}
	return nil
}

// NotifyConflict implements memberlist.ConflictDelegate. It reports only a lasting conflict, because a
// node that has just moved conflicts with its old address until that expires.
func (g *gossip) NotifyConflict(existing, other *memberlist.Node) {
	g.mu.Lock()
	defer g.mu.Unlock()
	since, ok := g.conflicts[other.Name]
	switch now := time.Now(); {
	case !ok || now.Sub(since) > 3*time.Minute:
		g.conflicts[other.Name] = now
	case now.Sub(since) > time.Minute:
		delete(g.conflicts, other.Name)
		g.log.Error("two nodes have the same ID: one of them runs on a copy of the other's data directory, which loses data; stop it and give it an empty one",
			"id", other.Name, "one", existing.Address(), "other", other.Address())
	}
}

// hasMoved implements gossipPort.hasMoved. memberlist ignores a node's new address and metadata until its old address
// has stopped answering. So probes of the old address must not be redirected to the new one.
func (g *gossip) hasMoved(id, address string) bool {
	g.mu.Lock()
	_, conflicts := g.conflicts[id]
	g.mu.Unlock()
	return conflicts && g.contacts.of(id).claimed != address
}

// endConflict forgets the conflict of a node whose address memberlist has given up.
func (g *gossip) endConflict(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.conflicts, id)
}

// NotifyPingComplete implements memberlist.PingDelegate.
func (g *gossip) NotifyPingComplete(other *memberlist.Node, trip time.Duration, _ []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.trips[other.Name] = trip
}

// AckPayload implements memberlist.PingDelegate.
func (g *gossip) AckPayload() []byte { return nil }

// NodeMeta implements memberlist.Delegate.
func (g *gossip) NodeMeta(int) []byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	b, _ := g.self.encode() // already validated by updateMeta
	return b
}

// LocalState implements memberlist.Delegate. It shares the working addresses that differ from the
// advertised ones.
func (g *gossip) LocalState(bool) []byte {
	b, _ := json.Marshal(g.contacts.detours()) // a map of strings cannot fail
	return b
}

// MergeRemoteState implements memberlist.Delegate.
func (g *gossip) MergeRemoteState(state []byte, _ bool) {
	var detours map[string]string
	if json.Unmarshal(state, &detours) == nil {
		g.contacts.hint(detours)
	}
}

// NotifyMsg implements memberlist.Delegate. User messages are not used.
func (g *gossip) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (g *gossip) GetBroadcasts(int, int) [][]byte { return nil }
