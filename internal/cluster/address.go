package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// gossipInterval is how often a node tries to rejoin members that gossip does not reach.
const gossipInterval = 5 * time.Second

// joinTarget is an entry of Config.Join with its currently resolved addresses.
type joinTarget struct {
	entry     string
	addresses []string
	silent    bool // no DNS server has answered
}

// lookUp resolves all entries of Config.Join concurrently.
func (n *Node) lookUp(ctx context.Context) []joinTarget {
	list := make([]joinTarget, len(n.config.Join))
	var asking sync.WaitGroup
	for i, entry := range n.config.Join {
		list[i].entry = entry
		host, port, err := net.SplitHostPort(entry)
		if err != nil {
			n.log.Warn("an address to join is not host:port", "address", entry)
			continue
		}
		asking.Go(func() {
			found, err := n.names.find(ctx, host)
			if err != nil && n.clusterID() == "" {
				n.formation.logWaiting("cannot resolve a name in cluster-join", "name", host, "err", err)
			}
			for _, ip := range found {
				list[i].addresses = append(list[i].addresses, net.JoinHostPort(ip, port))
			}
			list[i].silent = !isAnswer(err)
		})
	}
	asking.Wait()
	return list
}

// joinAddresses returns the current addresses of Config.Join. If DNS has not answered for any of the
// entries, silent lists them all.
func (n *Node) joinAddresses(ctx context.Context) (all, silent []string) {
	for _, j := range n.lookUp(ctx) {
		all = append(all, j.addresses...)
		if j.silent {
			silent = append(silent, j.entry)
		}
	}
	if len(silent) < len(n.config.Join) {
		silent = nil
	}
	return all, silent
}

// gossipAddresses returns the candidate addresses of all other nodes, without duplicates.
func (n *Node) gossipAddresses(ctx context.Context) []string {
	all, _ := n.joinAddresses(ctx)
	for _, h := range n.gossip.peers() {
		all = append(all, h.address)
	}
	n.mu.Lock()
	all = slices.AppendSeq(all, maps.Values(n.addresses))
	n.mu.Unlock()
	slices.Sort(all)
	return slices.Compact(all)
}

// rejoinGossip keeps joining the nodes that gossip does not reach. This is needed because memberlist
// forgets the nodes on the other side of a partition.
func (n *Node) rejoinGossip() {
	for {
		regrouped := n.gossip.regrouped.next()
		own := n.addressesNow()
		n.gossip.join(slices.DeleteFunc(n.gossipAddresses(n.ctx), func(address string) bool {
			return address == own.local || address == own.advertised
		}))
		pause := gossipInterval
		if len(n.gossip.peers()) == 0 {
			pause = time.Second
		}
		select {
		case <-time.After(pause):
		case <-regrouped:
		case <-n.ctx.Done():
			return
		}
	}
}

// met records the address of a peer that has just authenticated. Gossip is slow to accept that a node
// has moved.
func (n *Node) met(peer introduction, m meeting) {
	if peer.ID != n.config.ID && peer.Address != "" && n.contacts.met(peer, m) {
		n.changes.notify()
	}
}

// route returns the address to use for node id, which advertises claimed.
func (n *Node) route(id, claimed string) string { return cmp.Or(n.contacts.of(id).detour(), claimed) }

// addressesOf returns a node's candidate addresses, the most likely first.
func (n *Node) addressesOf(id string) []string {
	own := n.addressesNow()
	if id == n.config.ID {
		return []string{own.local}
	}
	candidates := n.contacts.of(id).candidates()
	for _, h := range n.gossip.peers() {
		if h.id == id {
			candidates = append(candidates, h.address)
		}
	}
	n.mu.Lock()
	candidates = append(candidates, n.addresses[id])
	n.mu.Unlock()
	var all []string
	for _, address := range candidates {
		// Containers on different hosts often have the same private address.
		if address != "" && address != own.local && !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	return all
}

// loadAddresses loads the member addresses stored in the Raft log.
func (n *Node) loadAddresses() {
	text, err := n.raftLog.Get([]byte(keyAddresses))
	if err == nil {
		err = json.Unmarshal(text, &n.addresses)
	}
	if err != nil {
		n.addresses = map[string]string{}
	}
}

// rememberAddresses stores the members' addresses if they have changed, so that a restart finds the
// members without discovery.
func (n *Node) rememberAddresses() {
	if !n.isMember() { // the membership is not known yet
		return
	}
	now := map[string]string{}
	for id, state := range n.fsm.memberStates() {
		if state.About.Address != "" && id != n.config.ID {
			now[id] = n.route(id, state.About.Address)
		}
	}
	for _, h := range n.gossip.peers() {
		if _, member := now[h.id]; member {
			now[h.id] = h.address
		}
	}
	n.mu.Lock()
	same := maps.Equal(now, n.addresses)
	n.addresses = now
	n.mu.Unlock()
	if text, err := json.Marshal(now); err == nil && !same {
		if n.raftLog.ready(len(text)) {
			n.raftLog.remember(keyAddresses, text) // on failure, try again at the next change
		}
	}
}
