package cluster

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"
)

// A member that has lost its log is demoted, and catches up from the leader's snapshot. Raft obeys the latest configuration
// that a node has, however old. With a snapshot from before its demotion the member would be a voter again, in a cluster's
// first snapshot even the only one. If it then lost the leader, it would elect itself and serve the state of that time.
//
// Both sides prevent that. The leader that has demoted the member takes a new snapshot for it. The member refuses a vote in its first
// snapshot, because a leader of another branch of the history (fork.go) knows nothing of the demotion. Such a leader appears when
// a majority of the old voters returns after a force boot.

var errOldSnapshot = errors.New("the snapshot is from before the node lost its vote")

// vetSnapshot implements raftTransport.vetSnapshot. It replaces a snapshot that it refuses, and Raft then tries again.
func (n *Node) vetSnapshot(to raft.ServerID, s *raft.InstallSnapshotRequest) error {
	demoted, err := n.lastDemotion(to, s)
	if err != nil || demoted == 0 {
		return err
	}
	if n.fsm.index() < demoted { // a new snapshot would be no better
		return errOldSnapshot
	}
	return errors.Join(errOldSnapshot, n.takeSnapshot(s.LastLogIndex))
}

// vetFirstSnapshot returns an error if a snapshot would give this node a vote although it has lost its log. If the sender stays
// the leader, keepMembership asks it for a demotion.
func (n *Node) vetFirstSnapshot(s *raft.InstallSnapshotRequest) error {
	if n.isEmpty() && hasVote(s.Configuration, raft.ServerID(n.config.ID)) {
		return errOldSnapshot
	}
	return nil
}

// isEmpty reports whether this node has applied none of its cluster's history, which always begins with a snapshot.
func (n *Node) isEmpty() bool { return n.fsm.index() == 0 }

// lastDemotion returns the index of the last entry after a snapshot that takes a node's vote away, or 0.
func (n *Node) lastDemotion(id raft.ServerID, s *raft.InstallSnapshotRequest) (demoted uint64, err error) {
	last, err := n.raftLog.LastIndex()
	if err != nil {
		return 0, err
	}
	voted := hasVote(s.Configuration, id)
	for index := s.LastLogIndex + 1; index <= last; index++ {
		var entry raft.Log
		if err := n.raftLog.GetLog(index, &entry); err != nil {
			return 0, err
		}
		if entry.Type != raft.LogConfiguration {
			continue
		}
		votes := hasVote(entry.Data, id)
		if voted && !votes {
			demoted = index
		}
		voted = votes
	}
	return demoted, nil
}

// hasVote reports whether a node is a voter in an encoded configuration.
func hasVote(configuration []byte, id raft.ServerID) bool {
	return slices.ContainsFunc(raft.DecodeConfiguration(configuration).Servers, func(s raft.Server) bool {
		return s.ID == id && s.Suffrage == raft.Voter
	})
}
