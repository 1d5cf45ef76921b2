package cluster

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// electionTime is how long a member waits for a silent leader, at least, before it wants to be
	// one; hurriedTime is how long if nobody listens any more where the leader did.
	electionTime = time.Second
	hurriedTime  = 750 * time.Millisecond
	// logInterval is how often the length of the log is looked at.
	logInterval = 30 * time.Second
)

// libraryLogger takes what hashicorp's libraries say. Operators are told in our words.
func (n *Node) libraryLogger() hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: "raft", Level: hclog.Debug, Output: debugLines{n.log}, DisableTime: true})
}

// startRaft starts this node's part in the agreement.
func (n *Node) startRaft() error {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(n.config.ID)
	config.Logger = n.libraryLogger()
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = electionTime, electionTime, hurriedTime
	config.CommitTimeout = 200 * time.Millisecond // the commitNotifier is quicker
	config.MaxAppendEntries = 16                  // bundles, which may be large
	config.ShutdownOnRemove = false
	config.NoLegacyTelemetry = true
	config.SnapshotThreshold = math.MaxUint64 // keepLogShort goes by bytes
	r, err := raft.NewRaft(config, n.fsm, n.raftLog, n.raftLog, n.snapshots, n.transport)
	if err != nil {
		return fmt.Errorf("%w; to have this node take what was agreed from the others, move %s away", err, n.config.Dir)
	}
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, is := o.Data.(raft.LeaderObservation); is {
			go n.lookWhoLeads(r)
		}
		return false
	}))
	n.mu.Lock()
	n.raft = r
	n.mu.Unlock()
	n.lookWhoLeads(r) // who has spoken before anybody observed
	n.electAlone(r)
	return nil
}

// electAlone makes the only voter the leader at once, which would wait for the silence of a
// leader that cannot be.
func (n *Node) electAlone(r *raft.Raft) {
	voters := 0
	self := false
	for _, server := range r.GetConfiguration().Configuration().Servers {
		if server.Suffrage == raft.Voter {
			voters++
			self = self || server.ID == raft.ServerID(n.config.ID)
		}
	}
	if voters == 1 && self {
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.config.ID), Addr: []byte(n.config.ID)}
		n.transport.TimeoutNow(raft.ServerID(n.config.ID), raft.ServerAddress(n.config.ID), &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
	}
}

// lookWhoLeads notes who leads.
func (n *Node) lookWhoLeads(r *raft.Raft) {
	n.mu.Lock()
	_, id := r.LeaderWithID()
	changed := n.leader != string(id)
	if changed && n.leader != "" {
		n.former = n.leader
	}
	n.leader = string(id)
	n.mu.Unlock()
	if changed {
		n.changes.ring()
	}
}

// formerLeader returns who led before this node, and when that one was last heard here.
func (n *Node) formerLeader() (id string, heard time.Time) {
	heard = n.consensus().LastContact()
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.former, heard
}

// hurry has this member wait less for the leader, whose process has ended, or as long as always.
func (n *Node) hurry(hurry bool) {
	r := n.consensus()
	config := r.ReloadableConfig()
	wanted := electionTime
	if hurry {
		wanted = hurriedTime
	}
	if config.HeartbeatTimeout != wanted {
		config.HeartbeatTimeout = wanted
		r.ReloadConfig(config)
	}
}

// leaderNow returns who leads, and a channel that is closed when something has changed.
func (n *Node) leaderNow() (id string, changed <-chan struct{}) {
	changed = n.changes.next()
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leader, changed
}

// whileLeads returns a context that ends when id does not lead any more.
func (n *Node) whileLeads(id string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(n.ctx)
	go func() {
		defer cancel()
		for {
			leader, changed := n.leaderNow()
			if leader != id {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, cancel
}

// pause waits a little, or until the node is closed.
func (n *Node) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-n.ctx.Done():
	}
}

// keepLogShort takes a snapshot when the log has grown beyond the last one, and tells operators
// of a disk that takes no more.
func (n *Node) keepLogShort() {
	said := ""
	for {
		n.pause(logInterval)
		if n.ctx.Err() != nil {
			return
		}
		trouble := ""
		if err := n.shorten(); err != nil {
			trouble = "no snapshot of what was agreed can be taken, so the cluster's log grows: " + err.Error()
		}
		if n.full() {
			trouble = "the disk is full: this node learns of no changes of definitions until there is space"
		}
		if trouble != said && trouble != "" {
			n.log.Error(trouble, "dir", n.config.Dir)
		} else if trouble != said {
			n.log.Info("the cluster's log goes on", "dir", n.config.Dir)
		}
		said = trouble
	}
}

// shorten takes a snapshot if it is worth it.
func (n *Node) shorten() error {
	list, err := n.snapshots.List()
	if err != nil {
		return err
	}
	last, size := uint64(0), int64(0)
	if len(list) > 0 {
		last, size = list[0].Index, list[0].Size
	}
	// So much stays behind the snapshot, for members that were away for a while.
	kept := n.raftLog.kept()
	if n.raftLog.octets(last) <= max(kept, size) {
		return nil
	}
	r := n.consensus()
	config := r.ReloadableConfig()
	config.TrailingLogs = n.raftLog.newest(kept)
	if err := r.ReloadConfig(config); err != nil {
		return err
	}
	n.raftLog.need(last) // should the new snapshot be damaged, the one before and the log have it all
	return r.Snapshot().Error()
}
