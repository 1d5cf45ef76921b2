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

// newFormation returns the formation state for n.
func (n *Node) newFormation() *formation {
	damaged := n.raftLog.has(keyDamaged)
	return &formation{
		id: n.config.ID, name: n.config.Name, joinOnly: damaged, expect: n.expected, log: n.log, clock: n.clock, said: map[string]time.Time{},
		silent: func(ctx context.Context) []string {
			_, silent := n.joinAddresses(ctx)
			return silent
		},
		addresses: n.gossipAddresses, features: n.config.Features,
		// A former member's definitions from before it joined are obsolete.
		hasUserData: n.config.Grown && !damaged,
		ask:         n.ask, prepare: n.prepareFirst, bootstrap: func() error { return n.enter(newClusterID()) },
	}
}

// expected returns the minimum number of nodes for bootstrapping a cluster. If Join lists other nodes,
// a majority of the listed nodes must be present, even if they start later, so that the rest cannot
// form a second cluster. A node that lists only itself bootstraps alone, and is the one that the
// others wait for. answered maps addresses to the IDs of the nodes just discovered.
func (n *Node) expected(ctx context.Context, answered map[string]string) int {
	if n.config.Expect != 0 {
		return n.config.Expect
	}
	others := n.listedOthers(ctx, answered)
	if others == 0 {
		return 1
	}
	return max(2, (others+1)/2+1)
}

// listedOthers returns the number of other nodes that Join lists.
func (n *Node) listedOthers(ctx context.Context, answered map[string]string) int {
	own := n.addressesNow()
	answered[own.local], answered[own.advertised] = n.config.ID, n.config.ID
	others := map[string]bool{}
	for _, j := range n.lookUp(ctx) {
		for _, node := range j.nodes(answered) {
			others[node] = true
		}
	}
	delete(others, n.config.ID)
	return len(others)
}

// PlannedSize estimates how many nodes the cluster has once all have joined: Config.Expect or, without
// it, the nodes that Config.Join lists, and at least the nodes that gossip has found.
func (n *Node) PlannedSize(ctx context.Context) int {
	found, answered := 1, map[string]string{}
	for _, p := range n.gossip.peers() {
		if p.id != n.config.ID {
			found++
			answered[p.address] = p.id
		}
	}
	if n.config.Expect > 0 {
		return max(found, n.config.Expect)
	}
	return max(found, n.listedOthers(ctx, answered)+1)
}

// nodes returns the nodes that the entry resolves to, by ID if they have answered and otherwise by
// address. A machine may have both an IPv4 and an IPv6 address, so only the IP version with more nodes
// is counted.
func (j joinTarget) nodes(answered map[string]string) []string {
	if len(j.addresses) == 0 {
		return []string{j.entry} // the name may not resolve until its node is up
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

// form joins or bootstraps a cluster.
func (n *Node) form() error {
	if err := n.snapshots.removeAll(); err != nil { // left by an attempt that crashed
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

// prepareFirst writes the initial snapshot of a new cluster.
func (n *Node) prepareFirst() error {
	self := raft.Server{ID: raft.ServerID(n.config.ID), Address: raft.ServerAddress(n.config.ID), Suffrage: raft.Voter}
	sink, err := n.snapshots.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{Servers: []raft.Server{self}}, 1, nil)
	if err != nil {
		return err
	}
	first := &snapshotHeader{Applied: 1, Members: map[string]*memberState{n.config.ID: {}}}
	if err := first.write(sink, n.config.First); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}
	return n.raftLog.remember(keyTerm, []byte{1, 0, 0, 0, 0, 0, 0, 0})
}

// enter durably records that this node belongs to cluster.
func (n *Node) enter(cluster string) error {
	if err := n.raftLog.remember(keyCluster, []byte(cluster)); err != nil {
		return err
	}
	n.mu.Lock()
	n.cluster = cluster
	n.mu.Unlock()
	return n.gossip.updateMeta(func(r *nodeMeta) { r.Cluster = cluster })
}

// errCopy means that another process has this node's ID.
var errCopy = errors.New("runs on a copy of this node's data directory: start one of the two with an empty data directory")

// ask sends a question to the node at address.
func (n *Node) ask(ctx context.Context, address string, q question) (*reply, error) {
	peer, conn, err := n.streams.dial(ctx, address, request{service: serviceMeet})
	if err != nil {
		return nil, err
	}
	r, err := askOver(ctx, conn, q)
	r.id, r.address = peer.ID, address
	if r.Leader, _ = shiftPort(r.Leader, -1); r.Leader != "" && r.Leader == peer.Address {
		r.Leader = address // the peer is the leader, and this address is known to work
	}
	if peer.ID == n.config.ID && peer.Process != n.process {
		err = errCopy
	}
	return r, err
}

// askMember sends a question to a member, at any of its addresses.
func (n *Node) askMember(ctx context.Context, id string, q question) (*reply, error) {
	conn, err := n.dial(ctx, id, serviceMeet)
	if err != nil {
		return nil, err
	}
	return askOver(ctx, conn, q)
}

// serveMeet answers one question from another node.
func (n *Node) serveMeet(peer Peer, conn net.Conn) {
	conn.SetReadDeadline(time.Now().Add(answerTimeout))
	var q question
	if json.NewDecoder(conn).Decode(&q) != nil {
		return
	}
	r := &reply{Name: n.config.Name, Cluster: n.clusterID(), Grown: n.formation.hasUserData}
	if r.Cluster == "" {
		r.Founding, r.Expected = n.formation.busy(peer.ID), int(n.formation.expected.Load())
		switch a := (attempt{peer.Process, q.Attempt}); q.Ask {
		case "yield":
			r.Refused = n.formation.yield(peer.ID, a)
		case "withdraw":
			n.formation.withdraw(peer.ID, a)
		case "join", "remove", "resign": // the others may still take a node that has lost its log for their leader
			r.Refused = notLeading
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
		if q.Ask == "join" || q.Ask == "remove" || q.Ask == "resign" {
			r.Refused = leading.change(peer, q)
		}
	}
	conn.SetWriteDeadline(time.Now().Add(answerTimeout))
	json.NewEncoder(conn).Encode(r)
}
