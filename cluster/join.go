package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// newFormation returns the node's way to a cluster.
func (n *Node) newFormation() *formation {
	damaged := n.raftLog.has(keyDamaged)
	return &formation{
		id: n.config.ID, name: n.config.Name, joins: damaged, expect: n.expected, log: n.log, clock: n.clock, said: map[string]time.Time{},
		silent: func(ctx context.Context) []string {
			_, silent := n.joinAddresses(ctx)
			return silent
		},
		addresses: n.gossipAddresses,
		// Definitions from before the node was a member count no more.
		grown: n.config.Grown && !damaged,
		ask:   n.ask, prepare: n.prepareFirst, found: func() error { return n.enter(newClusterID()) },
	}
}

// expected returns how many nodes found a cluster together at least. A node that is to join
// others does not found one without them, though they may start later than itself: most of those
// that are named have to be there, so that no others can do the same. A node that is to join
// itself alone is the one that the others wait for.
// answered has the IDs of the nodes that have just been found, by address.
func (n *Node) expected(ctx context.Context, answered map[string]string) int {
	if n.config.Expect != 0 {
		return n.config.Expect
	}
	own := n.addressesNow()
	answered[own.local], answered[own.advertised] = n.config.ID, n.config.ID
	others := map[string]bool{}
	for _, j := range n.lookUp(ctx) {
		for _, node := range j.nodes(answered) {
			others[node] = true
		}
	}
	delete(others, n.config.ID)
	if len(others) == 0 {
		return 1
	}
	return max(2, (len(others)+1)/2+1)
}

// nodes returns the nodes that an entry stands for: the ID of each that has answered, and the address of each
// other one. A machine may have an address of each IP version, so the version with more nodes counts alone.
func (j joined) nodes(answered map[string]string) []string {
	if len(j.addresses) == 0 {
		return []string{j.entry} // a name that has no address before its node is there
	}
	var best []string
	bestKnown := 0
	for _, v6 := range []bool{false, true} {
		var nodes []string
		known := 0
		for _, address := range j.addresses {
			host, _, _ := net.SplitHostPort(address)
			if node := cmp.Or(answered[address], address); isIPv6(host) == v6 && !slices.Contains(nodes, node) {
				if nodes = append(nodes, node); node != address {
					known++
				}
			}
		}
		if cmp.Or(cmp.Compare(len(nodes), len(best)), cmp.Compare(known, bestKnown)) > 0 {
			best, bestKnown = nodes, known
		}
	}
	return best
}

func newClusterID() string { return strings.ToLower(rand.Text())[:16] }

// form finds or founds a cluster.
func (n *Node) form() error {
	if err := n.snapshots.removeAll(); err != nil { // of an attempt that a crash ended
		return err
	}
	cluster, err := n.formation.run(n.ctx)
	if err != nil || cluster == "" {
		return err
	}
	if err := n.snapshots.removeAll(); err != nil {
		return err
	}
	return n.enter(cluster)
}

// prepareFirst writes the snapshot that a new cluster begins with.
func (n *Node) prepareFirst() error {
	self := raft.Server{ID: raft.ServerID(n.config.ID), Address: raft.ServerAddress(n.config.ID), Suffrage: raft.Voter}
	sink, err := n.snapshots.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{Servers: []raft.Server{self}}, 1, nil)
	if err != nil {
		return err
	}
	first := &picture{Applied: 1, Members: map[string]*memberState{n.config.ID: {}}}
	if err := first.write(sink, n.config.First); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	return n.raftLog.remember(keyTerm, []byte{1, 0, 0, 0, 0, 0, 0, 0})
}

// enter makes this node one of a cluster, for all its later starts too.
func (n *Node) enter(cluster string) error {
	if err := n.raftLog.remember(keyCluster, []byte(cluster)); err != nil {
		return err
	}
	n.mu.Lock()
	n.cluster = cluster
	n.mu.Unlock()
	return n.gossip.tell(func(r *rumour) { r.Cluster = cluster })
}

// errCopy is why a node that has this one's ID does not count.
var errCopy = errors.New("runs on a copy of this node's data directory: start one of the two with an empty one")

// ask asks a node a question.
func (n *Node) ask(ctx context.Context, address string, q question) (*reply, error) {
	peer, conn, err := n.streams.dial(ctx, address, request{service: serviceMeet})
	if err != nil {
		return nil, err
	}
	r, err := askOver(ctx, conn, q)
	r.id, r.address = peer.ID, address
	if r.Leader, _ = shiftPort(r.Leader, -1); r.Leader != "" && r.Leader == peer.Address {
		r.Leader = address // it leads itself, and is known to be reached there
	}
	if peer.ID == n.config.ID && peer.Process != n.process {
		err = errCopy
	}
	return r, err
}

// askMember asks a member, wherever it is.
func (n *Node) askMember(ctx context.Context, id string, q question) (*reply, error) {
	conn, err := n.dial(ctx, id, serviceMeet)
	if err != nil {
		return nil, err
	}
	return askOver(ctx, conn, q)
}

// serveMeet answers a question of another node.
func (n *Node) serveMeet(peer Peer, conn net.Conn) {
	conn.SetReadDeadline(time.Now().Add(lookTime))
	var q question
	if json.NewDecoder(conn).Decode(&q) != nil {
		return
	}
	r := &reply{Name: n.config.Name, Cluster: n.clusterID(), Grown: n.formation.grown}
	if r.Cluster == "" {
		r.Founding, r.Expected = n.formation.busy(), int(n.formation.expected.Load())
		if q.Ask == "yield" {
			r.Refused = n.formation.yield(peer.ID)
		}
	} else {
		n.mu.Lock()
		leader, leading := n.leader, n.leading
		n.mu.Unlock()
		if leader == n.config.ID {
			r.Leader, _ = shiftPort(n.gossipAddress(), 1)
		} else if addresses := n.addressesOf(leader); leader != "" && len(addresses) > 0 {
			r.Leader, _ = shiftPort(addresses[0], 1)
		}
		if q.Ask == "join" || q.Ask == "remove" {
			r.Refused = leading.change(peer, q)
		}
	}
	conn.SetWriteDeadline(time.Now().Add(lookTime))
	json.NewEncoder(conn).Encode(r)
}
