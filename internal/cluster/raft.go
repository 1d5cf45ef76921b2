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
	// electionTimeout is the minimum time that a member waits for a silent leader before it starts an
	// election. fastElectionTimeout applies if the leader's port refuses connections.
	electionTimeout     = time.Second
	fastElectionTimeout = 750 * time.Millisecond
	// logInterval is how often the size of the Raft log is checked.
	logInterval = 30 * time.Second
)

// libraryLogger returns a logger that records hashicorp's log output at debug level. This package
// writes its own messages for operators.
func (n *Node) libraryLogger() hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: "raft", Level: hclog.Debug, Output: debugLines{n.log}, DisableTime: true})
}

// startRaft starts the local Raft instance.
func (n *Node) startRaft() error {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(n.config.ID)
	config.Logger = n.libraryLogger()
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = electionTimeout, electionTimeout, fastElectionTimeout
	config.CommitTimeout = time.Second // commitNotifier announces commits sooner
	config.MaxAppendEntries = 16       // each entry is a bundle, which may be large
	config.ShutdownOnRemove = false
	config.NoLegacyTelemetry = true
	config.SnapshotThreshold = math.MaxUint64 // keepLogShort triggers snapshots by size instead
	store, err := newRaftStore(n.raftLog, n.snapshots)
	if err != nil {
		return err
	}
	r, err := raft.NewRaft(config, storeFSM{n.fsm, store}, store, n.raftLog, n.snapshots, n.transport)
	if err != nil && n.fsm.undecodable != nil {
		return n.fsm.undecodable
	}
	if err != nil {
		return fmt.Errorf("%w; to resync this node from the other members, move %s away", err, n.config.Dir)
	}
	r.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if _, is := o.Data.(raft.LeaderObservation); is {
			go n.updateLeader(r)
		}
		return false
	}))
	n.mu.Lock()
	n.raft, n.raftStore = r, store
	n.mu.Unlock()
	n.updateLeader(r) // a leader may have appeared before the observer was registered
	n.electAlone(r)
	return nil
}

// electAlone starts an election immediately if this node is the only voter. Otherwise Raft would wait
// out the timeout for a leader that cannot exist.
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
		n.campaign()
	}
}

// updateLeader records the current leader.
func (n *Node) updateLeader(r *raft.Raft) {
	n.mu.Lock()
	_, id := r.LeaderWithID()
	changed := n.leader != string(id)
	if changed && n.leader != "" {
		n.former = n.leader
	}
	n.leader = string(id)
	n.mu.Unlock()
	if changed {
		n.changes.notify()
	}
}

// formerLeader returns the previous leader and the time of this node's last contact with it.
func (n *Node) formerLeader() (id string, heard time.Time) {
	heard = n.consensus().LastContact()
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.former, heard
}

// hurry selects the short election timeout, for a leader whose process has exited, or restores the
// normal one.
func (n *Node) hurry(hurry bool) {
	r := n.consensus()
	config := r.ReloadableConfig()
	wanted := electionTimeout
	if hurry {
		wanted = fastElectionTimeout
	}
	if config.HeartbeatTimeout != wanted {
		config.HeartbeatTimeout = wanted
		r.ReloadConfig(config)
	}
}

// leaderNow returns the current leader and a channel that is closed at the next change.
func (n *Node) leaderNow() (id string, changed <-chan struct{}) {
	changed = n.changes.next()
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leader, changed
}

// whileLeads returns a context that ends when id is no longer the leader.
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

// pause waits for d, or until the node is closed.
func (n *Node) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-n.ctx.Done():
	}
}

// keepLogShort takes a snapshot when the Raft log has outgrown the last one, and logs an error when
// the disk is full or the node stays behind.
func (n *Node) keepLogShort() {
	said := ""
	for {
		committed := n.session.committed.Load()
		n.pause(logInterval)
		if n.ctx.Err() != nil {
			return
		}
		trouble := ""
		if n.fsm.index() < committed {
			trouble = "this node lacks changes to definitions that its cluster made over " + logInterval.String() + " ago: check its disk and network"
		}
		if err := n.shorten(); err != nil {
			trouble = "cannot take a Raft snapshot, so the Raft log keeps growing: " + err.Error()
		}
		if n.full() {
			trouble = "the disk is full: this node cannot receive changes to definitions until there is space"
		}
		if trouble != said && trouble != "" {
			n.log.Error(trouble, "dir", n.config.Dir)
		} else if trouble != said {
			n.log.Info("the Raft log has recovered", "dir", n.config.Dir)
		}
		said = trouble
	}
}

// shorten takes a snapshot if the log has grown enough.
func (n *Node) shorten() error {
	list, err := n.snapshots.List()
	if err != nil {
		return err
	}
	last, size := uint64(0), int64(0)
	if len(list) > 0 {
		last, size = list[0].Index, list[0].Size
	}
	// Keep this much of the log before the snapshot, for members that were down for a while.
	kept, least := n.raftLog.kept()
	if n.raftLog.cost(last, least) <= max(kept, size) {
		return nil
	}
	return n.takeSnapshot(last)
}

// takeSnapshot takes the snapshot that follows the one at index last.
func (n *Node) takeSnapshot(last uint64) error {
	r := n.consensus()
	config := r.ReloadableConfig()
	config.TrailingLogs = n.raftLog.newest(n.raftLog.kept())
	if err := r.ReloadConfig(config); err != nil {
		return err
	}
	n.raftLog.need(last) // if the new snapshot is damaged, the previous one and the log can replace it
	return r.Snapshot().Error()
}
