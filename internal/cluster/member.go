package cluster

import (
	"cmp"
	"errors"
	iofs "io/fs"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/disk"
)

// MaxNews is the maximum size of the argument of Tell, in bytes.
const MaxNews = 128

// Member is this node's view of a cluster member.
type Member struct {
	ID      string
	Name    string
	Version string // "" until it is known
	Address string // address of the gossip port; "" if unknown
	Self    bool
	Leader  bool
	Voter   bool
	Witness bool
	Zone    string // the Config.Zone of its latest process
	// Features is the Config.Features of the member's latest process. All nodes agree on this value.
	Features []string
	// Present is set if the member is up: its process is registered and not fenced. All nodes agree on
	// this value.
	Present bool
	// Since is when Present last changed, by the clock of the leader at the time.
	Since time.Time
	// Heard is set if gossip reaches the member. Nodes may disagree on this value.
	Heard bool
	// RoundTrip is the duration of the last answered probe, or 0 if there was none. Each member is
	// probed every few seconds.
	RoundTrip time.Duration
	// News is the metadata that the member last published with Tell.
	News []byte

	noticed time.Time // when this process learned of the change at Since
}

// Unchanged returns how long Present has had its value at least. Unlike Since, it depends on no wall clock.
func (m *Member) Unchanged() time.Duration { return time.Since(cmp.Or(m.noticed, m.Since)) }

// Status is this node's view of the cluster.
type Status struct {
	Cluster   string // ID of the cluster; "" until there is one
	Leader    string // ID of the leader; "" if none is known
	Term      uint64 // increases with each election
	Forced    uint64 // the era, which is 0 at first and rises with each force boot
	Voters    int
	Last      uint64 // index of the last entry in this node's Raft log
	Committed uint64 // highest index known to be committed
	Applied   uint64 // highest index applied to this node's machine
	LogSize   int64  // size of the Raft log in bytes
	Snapshot  uint64 // index of the last snapshot
	Traffic
	With map[string]Traffic // traffic by peer ID

	CommitLatency time.Duration // of this node's last proposal
}

// Members returns all members, sorted by name.
func (n *Node) Members() []Member {
	leader, _ := n.leaderNow()
	voters := n.voters()
	heard := n.gossip.peers()
	var all []Member
	for id, s := range n.fsm.memberStates() {
		m := Member{
			ID: id, Name: s.About.Name, Address: s.About.Address,
			Self: id == n.config.ID, Leader: id == leader, Voter: slices.Contains(voters, id), Witness: s.About.Witness,
			Present: s.Present, Since: s.Since, noticed: s.noticed, Zone: s.About.zone(),
		}
		m.Version, m.Features = s.About.release()
		if i := slices.IndexFunc(heard, func(h gossipPeer) bool { return h.id == id }); i >= 0 {
			h := heard[i]
			m.Heard, m.Address, m.Version, m.News, m.RoundTrip = true, h.address, h.Version, h.News, h.trip
		}
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return all
}

// RoundTrip returns the duration of the last probe that a member has answered, or 0 if there was none.
func (n *Node) RoundTrip(id string) time.Duration {
	n.gossip.mu.Lock()
	defer n.gossip.mu.Unlock()
	return n.gossip.trips[id]
}

// Belongs reports whether dir, the Config.Dir of a stopped node, belongs to a cluster member, or did
// before its Raft log was damaged. If so, the cluster owns the node's definitions. only reports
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

// lastServers returns the members in the latest Raft configuration of a stopped node.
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

// voters returns the IDs of the voting members.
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

// Status returns the node's current status.
func (n *Node) Status() Status {
	s := Status{Cluster: n.clusterID(), Voters: len(n.voters()), Applied: n.fsm.index(), LogSize: n.raftLog.size.Load()}
	s.Leader, _ = n.leaderNow()
	s.CommitLatency = time.Duration(n.commitLatency.Load())
	s.Traffic, s.With = n.streams.traffic.now()
	if r := n.consensus(); r != nil {
		s.Term, s.Last, s.Committed = r.CurrentTerm(), r.LastIndex(), r.CommitIndex()
		s.Forced = eraOfTerm(s.Term)
	}
	if list, err := n.snapshots.List(); err == nil && len(list) > 0 {
		s.Snapshot = list[0].Index
	}
	return s
}
