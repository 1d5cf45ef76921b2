package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/tick"
)

// This file handles membership changes on the leader, and the return of a removed member.

// notLeading is the refusal of a membership change by a node that is not the leader. The caller should
// try the leader.
const notLeading = "this node does not lead the cluster"

// change handles a request to join, remove or resign. It returns the reason for a refusal, or "". l is nil if
// this node is not the leader.
func (l *leadership) change(peer Peer, q question) string {
	if l == nil || !l.knowsMembers() {
		return notLeading
	}
	var err error
	switch q.Ask {
	case "remove":
		err = l.remove(q.Target)
	case "resign":
		err = l.resign(peer.ID)
	default:
		err = l.join(peer, q)
	}
	switch err {
	case nil:
		return ""
	case raft.ErrNotLeader, raft.ErrLeadershipLost, raft.ErrLeadershipTransferInProgress:
		return notLeading
	}
	return err.Error()
}

// knowsMembers reports whether the entries of earlier terms are applied. Until then a member may seem down, or nameless.
func (l *leadership) knowsMembers() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.began.IsZero()
}

// join adds a node as a non-voter. A member with the same name that is down is taken to be the same
// node with an earlier disk, and is removed.
func (l *leadership) join(peer Peer, q question) error {
	if !l.node.config.Oldest.admits(q.Features) {
		return l.node.config.Oldest.tooOld(q.Name)
	}
	for _, feature := range l.node.config.requiredFeatures() {
		if !slices.Contains(q.Features, feature) {
			return fmt.Errorf("the cluster uses the feature %s, which the release of %s lacks: upgrade that node", feature, q.Name)
		}
	}
	old := ""
	members := l.fsm.memberStates()
	for id, other := range members {
		if other.About.Name != q.Name || id == peer.ID {
			continue
		}
		if other.Present || id == l.id { // a leader never removes itself; see changeVoters
			return fmt.Errorf("there is a node %s already, at %s: give each node a unique node-name", q.Name, other.About.Address)
		}
		old = id
	}
	id := raft.ServerID(peer.ID)
	_, member := members[peer.ID]
	switch {
	case !member && l.node.config.Departed != nil && l.node.config.Departed(peer.ID):
		return fmt.Errorf("%s has left the cluster: to add it again, start it with an empty data directory", q.Name)
	case peer.ID == l.id && q.Empty:
		return fmt.Errorf("the leader %w", errCopy)
	case member && q.Empty: // the node has lost its votes and its log
		if err := l.raft.DemoteVoter(id, 0, raftTimeout).Error(); err != nil {
			return err
		}
	case !member:
		l.log.Info("a node joins the cluster", "node", q.Name, "id", peer.ID)
		if err := l.raft.AddNonvoter(id, raft.ServerAddress(id), 0, raftTimeout).Error(); err != nil {
			return err
		}
	}
	if old == "" {
		return nil
	}
	l.log.Info("a node with an empty data directory replaces a member that is down", "node", q.Name, "id", peer.ID, "old_id", old)
	return l.raft.RemoveServer(raft.ServerID(old), 0, raftTimeout).Error()
}

// remove removes a member that is down from the cluster.
func (l *leadership) remove(id string) error {
	state, member := l.fsm.memberState(id)
	switch {
	case !member:
		return nil
	case state.Present || id == l.id:
		return fmt.Errorf("%s is running; stop it first", l.fsm.name(id))
	}
	l.log.Info("removing a node from the cluster", "node", l.fsm.name(id), "id", id)
	return l.raft.RemoveServer(raft.ServerID(id), 0, raftTimeout).Error()
}

// keepMembership asks to rejoin when the cluster has a leader that does not contact this node. That
// happens after the node was removed, or replaced by a member with the same name. A node that still has no log
// says so again, because the leader that admitted it may have been of another branch of the history (rejoin.go).
func (n *Node) keepMembership() {
	for {
		select {
		case <-tick.Next(time.Second):
		case <-n.ctx.Done():
			return
		}
		if time.Since(n.LeaseUntil()) < silenceLimit && !n.isEmpty() {
			continue
		}
		for _, other := range n.formation.findLeader(n.ctx, n.clusterID()) {
			if other.Cluster != n.clusterID() || other.Leader == "" {
				continue
			}
			if err := n.formation.join(n.ctx, other, n.isEmpty()); err != nil {
				n.formation.logWaiting("asks to rejoin the cluster", "of", other.Name, "because", err)
			}
			break
		}
	}
}
