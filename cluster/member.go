package cluster

import (
	"cmp"
	"errors"
	iofs "io/fs"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/disk"
)

// MaxNews is how many bytes Tell takes.
const MaxNews = 128

// Member is a node of the cluster as this one sees it.
type Member struct {
	ID      string
	Name    string
	Version string // "" until the node was heard
	Address string // of its gossip port; "" if it is not known
	Self    bool
	Leader  bool
	Voter   bool
	Witness bool
	// Present: its process is registered and not fenced. All nodes agree on that.
	Present bool
	// Since is when Present became what it is, by the clock of the leader of that time.
	Since time.Time
	// Heard: gossip reaches it. Nodes differ in that.
	Heard bool
	// RoundTrip is how long the last probe took that was answered; 0 if none was. Each member is
	// probed every few seconds.
	RoundTrip time.Duration
	// News is what it said last with Tell.
	News []byte
}

// Status is how this node stands in the cluster.
type Status struct {
	Cluster   string // ID of the cluster; "" as long as there is none
	Leader    string // ID of the member that leads; "" if nobody does as far as is known
	Term      uint64 // grows with each election
	Forced    uint64 // how often ForceBoot has had a member go on without the others
	Voters    int
	Last      uint64 // index of the last entry in this node's log
	Committed uint64 // what a majority is known to have
	Applied   uint64 // what this node's machine has
	LogSize   int64  // bytes
	Snapshot  uint64 // index of the last snapshot
	Traffic
	With map[string]Traffic // the part that went to and from each node, by ID
}

// Members returns all members, sorted by name.
func (n *Node) Members() []Member {
	leader, _ := n.leaderNow()
	voters := n.voters()
	heard := n.gossip.heard()
	var all []Member
	for id, s := range n.fsm.memberStates() {
		m := Member{
			ID: id, Name: s.About.Name, Version: s.About.Version, Address: s.About.Address,
			Self: id == n.config.ID, Leader: id == leader, Voter: slices.Contains(voters, id), Witness: s.About.Witness,
			Present: s.Present, Since: s.Since,
		}
		if i := slices.IndexFunc(heard, func(h heardNode) bool { return h.id == id }); i >= 0 {
			h := heard[i]
			m.Heard, m.Address, m.Version, m.News, m.RoundTrip = true, h.address, h.Version, h.News, h.trip
		}
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return all
}

// Belongs reports whether dir, the Config.Dir of a node that does not run, is that of a member of
// a cluster, or was before its log was damaged: then what was agreed there is the cluster's. only is
// whether the cluster has no other member.
func Belongs(fs disk.FS, dir string) (member, only bool, err error) {
	numbers, err := raftFiles(fs, dir, logSuffix)
	if errors.Is(err, iofs.ErrNotExist) || err == nil && len(numbers) == 0 {
		return false, false, nil
	}
	if err != nil {
		return false, false, err
	}
	l, err := openRaftLog(fs, dir, writeLimit, func(error) {})
	if errors.Is(err, errDamaged) {
		return true, false, nil
	}
	if err != nil {
		return false, false, err
	}
	member = l.has(keyCluster) || l.has(keyDamaged)
	if l.has(keyCluster) {
		var servers []raft.Server
		if servers, err = lastServers(fs, dir, l); errors.Is(err, errDamaged) {
			err = nil
		}
		only = len(servers) == 1
	}
	return member, only, errors.Join(err, l.Close())
}

// lastServers returns the members that the log of a node that does not run has last.
func lastServers(fs disk.FS, dir string, l *raftLog) ([]raft.Server, error) {
	snapshots, err := openSnapshots(fs, dir, l)
	if err != nil {
		return nil, err
	}
	list, err := snapshots.List()
	if err != nil || len(list) == 0 {
		return nil, err
	}
	servers := list[0].Configuration.Servers
	end, err := l.LastIndex()
	for index := list[0].Index + 1; err == nil && index <= end; index++ {
		var entry raft.Log
		if err = l.GetLog(index, &entry); err == nil && entry.Type == raft.LogConfiguration {
			servers = raft.DecodeConfiguration(entry.Data).Servers
		}
	}
	return servers, err
}

// voters returns the IDs of the members that vote.
func (n *Node) voters() []string {
	r := n.consensus()
	if r == nil {
		return nil
	}
	var ids []string
	for _, server := range r.GetConfiguration().Configuration().Servers {
		if server.Suffrage == raft.Voter {
			ids = append(ids, string(server.ID))
		}
	}
	return ids
}

// Status returns how the node stands.
func (n *Node) Status() Status {
	s := Status{Cluster: n.clusterID(), Voters: len(n.voters()), Applied: n.fsm.index(), LogSize: n.raftLog.size.Load()}
	s.Leader, _ = n.leaderNow()
	s.Traffic, s.With = n.streams.traffic.now()
	if r := n.consensus(); r != nil {
		s.Term, s.Last, s.Committed = r.CurrentTerm(), r.LastIndex(), r.CommitIndex()
		s.Forced = s.Term / ahead
	}
	if list, err := n.snapshots.List(); err == nil && len(list) > 0 {
		s.Snapshot = list[0].Index
	}
	return s
}
