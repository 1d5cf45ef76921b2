package cluster

import (
	"slices"
	"time"
)

// watch logs changes in the cluster and reports them to Config.Changed.
func (n *Node) watch() {
	var known, told map[string]memberState
	leader := ""
	alone := time.After(silenceLimit) // fires when there has been no leader for a while
	var cutOff time.Time              // when the majority was lost; zero while it is reachable
	for {
		changed := n.changes.next()
		now := n.fsm.memberStates()
		for id, s := range now {
			if was := known[id]; was.Present && !was.Since.Equal(s.Since) {
				n.disconnect(id, was.Process)
			}
		}
		known = now
		if n.isMember() { // until then, the Raft log is replaying old events
			n.logChanges(told, now)
			told = now
		}
		switch id, _ := n.leaderNow(); {
		case id == "" && leader != "" && alone == nil:
			alone = time.After(silenceLimit)
		case id != "" && id != leader:
			if !cutOff.IsZero() {
				n.log.Info("a majority of the cluster can be reached again", "after", time.Since(cutOff).Round(time.Second))
				cutOff = time.Time{}
			}
			n.log.Info("the cluster has a leader", "node", n.name(id))
			leader, alone = id, nil
		case id != "":
			alone = nil
		}
		n.rememberAddresses()
		n.config.Changed()
		select {
		case <-changed:
		case <-alone:
			leader, alone, cutOff = "", nil, time.Now().Add(-silenceLimit)
			n.streams.traffic.disconnect(func(Peer) bool { return true }) // reachable peers will reconnect
			n.running.Go(n.logNoMajority)
		case <-n.ctx.Done():
			return
		}
	}
}

// isMember reports whether Registered has succeeded.
func (n *Node) isMember() bool {
	select {
	case <-n.gate:
		return true
	default:
		return false
	}
}

// logNoMajority logs the consequences of having no leader, and which nodes are unreachable.
func (n *Node) logNoMajority() {
	what := "no majority of the cluster can be reached: local queues keep working, but declarations, deletions and failovers must wait"
	if !n.isMember() {
		what = "this node serves clients when a majority of its cluster can be reached: start the other nodes; if most voters are lost permanently, run 'rabbitmqctl force_boot' and restart this node to continue without them"
	}
	others, missing := n.formation.discover(n.ctx) // gossip would take longer to notice
	leader, _ := n.leaderNow()
	switch cluster := n.clusterID(); {
	case n.ctx.Err() != nil:
	case leader == "" && !n.isMember() && slices.ContainsFunc(others, func(r *reply) bool { return r.Cluster == cluster && r.Leader != "" }):
		n.log.Warn("this node reaches its cluster, but the leader has not reached this node: open its port, or set cluster-advertise to its reachable address",
			"advertised", n.gossipAddress())
	default:
		n.log.Warn(what, "missing", whyMissing(missing))
	}
}

// disconnect closes the caller's connections to a fenced process, or all of them if this process was
// fenced.
func (n *Node) disconnect(id string, process uint64) {
	n.streams.traffic.disconnect(func(p Peer) bool {
		return id == n.config.ID && process == n.process || id == p.ID && p.Process <= process
	})
}

// logChanges logs the members whose state has changed and those that were removed.
func (n *Node) logChanges(before, now map[string]memberState) {
	for id, s := range now {
		if id != n.config.ID && s.Process > 0 {
			n.logChange(id, before[id], s)
		}
	}
	for id, s := range before {
		if _, member := now[id]; !member {
			n.log.Info("a node is no longer a member of the cluster", "node", s.About.Name)
		}
	}
}

// logChange logs a change in one member's state.
func (n *Node) logChange(id string, was, is memberState) {
	name := n.fsm.name(id)
	switch {
	case is.Present && !was.Present:
		n.log.Info("a node of the cluster is up", "node", name, "address", is.About.Address)
	case is.Present && was.Process != is.Process:
		n.log.Info("a node of the cluster has restarted", "node", name, "address", is.About.Address)
	case !is.Present && (was.Present || was.Process == 0):
		n.log.Warn("a node of the cluster is down", "node", name, "since", is.Since.Format(time.RFC3339))
	}
}

// name returns a node's human-readable name.
func (n *Node) name(id string) string {
	if id == n.config.ID {
		return n.config.Name
	}
	for _, h := range n.gossip.peers() {
		if h.id == id {
			return h.Name
		}
	}
	return n.fsm.name(id)
}
