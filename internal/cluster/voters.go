package cluster

import (
	"cmp"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// maxVoters is the maximum number of voters. Every commit waits for a majority of their disks.
	maxVoters = 5
	// replaceAfter is how long a voter may be down before another member replaces it.
	replaceAfter = time.Minute
	// voterLag is the maximum number of entries by which a member may lag when it is promoted.
	voterLag = 100
	// votersTimeout is how long a node that has just joined waits for the voters to be promoted.
	votersTimeout = 5 * time.Second
)

// votersOf returns how many of n members should vote. The number is odd, because one more voter would
// enlarge the majority without tolerating more failures.
func votersOf(n int) int { return min(maxVoters, (n-1)|1) }

// possibleVoter holds the facts about a member that determine whether it should vote.
type possibleVoter struct {
	id      string
	host    string // members on the same host fail together
	zone    string // and so do those in the same zone
	voter   bool
	leader  bool
	witness bool
	up      bool
	ready   bool // up, caught up and not draining
	gone    bool // down for a long time, or draining
}

// changeOfVoters returns the next member to promote or demote, or "" for none. A voter that is gone
// keeps its vote until another member can replace it, because fewer voters would mean fewer disks.
func changeOfVoters(all []possibleVoter) (promote, demote string) {
	voters := 0
	for _, c := range all {
		if c.voter {
			voters++
		}
	}
	chosen := wantedVoters(all)
	for _, c := range chosen {
		if !c.voter && c.ready {
			return c.id, ""
		}
	}
	for _, c := range all {
		if c.voter && voters > len(chosen) && !slices.Contains(chosen, c) {
			return "", c.id
		}
	}
	return "", ""
}

// wantedVoters returns the members that should vote.
func wantedVoters(all []possibleVoter) []possibleVoter {
	could := 0
	for _, c := range all {
		if c.voter || c.ready {
			could++
		}
	}
	wanted := votersOf(could)
	chosen := chooseVoters(all, wanted)
	if fewer := chooseVoters(all, min(wanted, 3)); !survivesZoneLoss(chosen) && survivesZoneLoss(fewer) {
		return fewer // zones of three, one and one members, for example
	}
	return chosen
}

// lastingVoters returns the IDs of the voters that will keep their vote.
func lastingVoters(all []possibleVoter) (ids []string) {
	for _, c := range wantedVoters(all) {
		if c.voter {
			ids = append(ids, c.id)
		}
	}
	return ids
}

// chooseVoters returns the n members that should vote.
func chooseVoters(all []possibleVoter, n int) []possibleVoter {
	rest := slices.Clone(all)
	var chosen []possibleVoter
	for len(chosen) < n && len(rest) > 0 {
		// rank sorts the best candidate first.
		rank := func(a, b possibleVoter) int {
			sameHost := func(c possibleVoter) int {
				return len(slices.DeleteFunc(slices.Clone(chosen), func(o possibleVoter) bool { return o.host != c.host }))
			}
			return cmp.Or(
				-compareBool(a.ready || a.voter && !a.gone, b.ready || b.voter && !b.gone),
				-compareBool(a.witness, b.witness)*min(n-1, 1), // a witness must not be the only voter
				cmp.Compare(inZone(chosen, a.zone), inZone(chosen, b.zone)),
				cmp.Compare(sameHost(a), sameHost(b)),
				-compareBool(a.leader, b.leader),
				-compareBool(a.voter, b.voter),
				cmp.Compare(a.id, b.id),
			)
		}
		best := slices.MinFunc(rest, rank)
		chosen = append(chosen, best)
		rest = slices.DeleteFunc(rest, func(c possibleVoter) bool { return c == best })
	}
	return chosen
}

// inZone counts the voters in a zone.
func inZone(voters []possibleVoter, zone string) (n int) {
	for _, c := range voters {
		if c.zone == zone {
			n++
		}
	}
	return n
}

// survivesZoneLoss reports whether the voters keep a majority without any one zone.
func survivesZoneLoss(voters []possibleVoter) bool {
	return !slices.ContainsFunc(voters, func(c possibleVoter) bool { return 2*inZone(voters, c.zone) >= len(voters) })
}

// compareBool returns 1 if only a is true, -1 if only b is true, and otherwise 0.
func compareBool(a, b bool) int {
	switch {
	case a && !b:
		return 1
	case b && !a:
		return -1
	}
	return 0
}

// possibleVoters returns the leader's view of each member.
func (l *leadership) possibleVoters() []possibleVoter {
	configuration := l.raft.GetConfiguration()
	if configuration.Error() != nil {
		return nil
	}
	members, committed := l.fsm.memberStates(), l.raft.CommitIndex()
	var all []possibleVoter
	for _, server := range configuration.Configuration().Servers {
		id := string(server.ID)
		state := members[id]
		host, _, _ := net.SplitHostPort(state.About.Address)
		c := possibleVoter{id: id, host: host, zone: state.About.zone(), voter: server.Suffrage == raft.Voter, leader: id == l.id, witness: state.About.Witness}
		heartbeat, silent := l.lastHeartbeat(id)
		here := state.Present && silent < leaseTime
		c.up = here
		c.ready = here && !heartbeat.Draining && heartbeat.Applied > 0 && heartbeat.Applied+voterLag >= committed
		c.gone = here && heartbeat.Draining || silent > replaceAfter
		all = append(all, c)
	}
	return all
}

// lastHeartbeat returns a member's last heartbeat and its age.
func (l *leadership) lastHeartbeat(id string) (heartbeat, time.Duration) {
	if id == l.id {
		return l.own.heartbeat(), 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.members[id]
	if p == nil {
		return heartbeat{}, time.Since(l.began)
	}
	return p.heartbeat, time.Since(later(l.began, p.heard))
}

// changeVoters makes one promotion or demotion towards the desired set of voters.
func (l *leadership) changeVoters() {
	all := l.possibleVoters()
	promote, demote := changeOfVoters(all)
	var err error
	switch {
	case promote != "":
		l.log.Info("promoting a member to voter", "node", l.fsm.name(promote))
		err = l.raft.AddVoter(raft.ServerID(promote), raft.ServerAddress(promote), 0, raftTimeout).Error()
	case demote == l.id:
		// The next leader demotes this node. If only this node stored its own demotion, it would never stand for
		// election again, and would refuse its vote to the others, whose logs are shorter.
		err = l.node.handOver(lastingVoters(all)...)
	case demote != "":
		l.log.Info("demoting a member to non-voter", "node", l.fsm.name(demote))
		err = l.raft.DemoteVoter(raft.ServerID(demote), 0, raftTimeout).Error()
	}
	if err != nil {
		l.log.Debug("cannot change the voters", "err", err)
	}
}

// votersWait reports whether this node's new cluster still has voters to promote. Until then the
// cluster may not survive the loss of a node, and a rolling restart relies on readiness to know when
// it is safe to stop one. The timeout counts from the registration, which may have waited long for a majority.
func (n *Node) votersWait(registered time.Time) bool {
	if !n.joined || time.Since(registered) > votersTimeout {
		return false
	}
	configuration := n.consensus().GetConfiguration()
	if configuration.Error() != nil {
		return false
	}
	servers := configuration.Configuration().Servers
	voters := 0
	for _, server := range servers {
		if server.Suffrage == raft.Voter {
			voters++
		}
	}
	return voters < votersOf(len(servers))
}
