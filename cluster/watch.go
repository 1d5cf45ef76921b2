package cluster

import (
	"slices"
	"time"
)

// watch tells operators and the caller what changes in the cluster.
func (n *Node) watch() {
	var known, told map[string]memberState
	leader := ""
	alone := time.After(silenceLimit) // rings when nobody has led for a while
	var cutOff time.Time              // since when no majority is reached; zero: one is
	for {
		changed := n.changes.next()
		now := n.fsm.memberStates()
		for id, s := range now {
			if was := known[id]; was.Present && !was.Since.Equal(s.Since) {
				n.part(id, was.Process)
			}
		}
		known = now
		if n.isMember() { // until then the log goes through what has long been over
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
			n.log.Info("a node leads the cluster", "node", n.name(id))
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
			n.streams.traffic.part(func(Peer) bool { return true }) // who is there connects again
			n.running.Go(n.logNoMajority)
		case <-n.ctx.Done():
			return
		}
	}
}

// isMember tells whether the gate is open.
func (n *Node) isMember() bool {
	select {
	case <-n.gate:
		return true
	default:
		return false
	}
}

// logNoMajority tells what follows from it that nobody leads, and which others are missing.
func (n *Node) logNoMajority() {
	what := "no majority of the cluster can be reached: queues here go on, but nothing can be declared, deleted or taken over until that changes"
	if !n.isMember() {
		what = "this node serves clients when a majority of its cluster can be reached: start the others; where most voters are lost for good, 'rabbitmqctl force_boot' and another start have this node go on without them"
	}
	others, missing := n.formation.look(n.ctx) // gossip would take longer to miss them
	leader, _ := n.leaderNow()
	switch cluster := n.clusterID(); {
	case n.ctx.Err() != nil:
	case leader == "" && !n.isMember() && slices.ContainsFunc(others, func(r *reply) bool { return r.Cluster == cluster && r.Leader != "" }):
		n.log.Warn("this node reaches its cluster, but the leader has not reached this node: open its port, or say in cluster-advertise where it is",
			"advertised", n.gossipAddress())
	default:
		n.log.Warn(what, "missing", whyMissing(missing))
	}
}

// part ends the caller's connections with a process that was fenced, or with all where it is this one.
func (n *Node) part(id string, process uint64) {
	n.streams.traffic.part(func(p Peer) bool {
		return id == n.config.ID && process == n.process || id == p.ID && p.Process <= process
	})
}

// logChanges logs how members stand who stood differently before, and who is none any more.
func (n *Node) logChanges(before, now map[string]memberState) {
	for id, s := range now {
		if id != n.config.ID && s.Process > 0 {
			n.logChange(id, before[id], s)
		}
	}
	for id, s := range before {
		if _, member := now[id]; !member {
			n.log.Info("a node is not a member of the cluster any more", "node", s.About.Name)
		}
	}
}

// logChange logs how a member stands if it stood differently before.
func (n *Node) logChange(id string, was, is memberState) {
	name := n.fsm.name(id)
	switch {
	case is.Present && !was.Present:
		n.log.Info("a node of the cluster is here", "node", name, "address", is.About.Address)
	case is.Present && was.Process != is.Process:
		n.log.Info("a node of the cluster was started again", "node", name, "address", is.About.Address)
	case !is.Present && (was.Present || was.Process == 0):
		n.log.Warn("a node of the cluster is away", "node", name, "since", is.Since.Format(time.RFC3339))
	}
}

// name returns what people call a node.
func (n *Node) name(id string) string {
	if id == n.config.ID {
		return n.config.Name
	}
	for _, h := range n.gossip.heard() {
		if h.id == id {
			return h.Name
		}
	}
	return n.fsm.name(id)
}
