package cluster

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// How the leader changes who is a member, and how a member that was forgotten comes back.

// notLeading is why a node does not change the membership. Another one will.
const notLeading = "this node does not lead the cluster"

// change answers a node that wants to be a member, or wants another not to be one any more. It
// returns why not. l is nil if this node does not lead.
func (l *leadership) change(peer Peer, q question) string {
	if l == nil {
		return notLeading
	}
	var err error
	if q.Ask == "remove" {
		err = l.remove(q.Target)
	} else {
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

// join makes a node a member without a vote. A member of the same name that is away is the same
// node with an earlier disk, and goes.
func (l *leadership) join(peer Peer, q question) error {
	old := ""
	members := l.fsm.memberStates()
	for id, other := range members {
		if other.About.Name != q.Name || id == peer.ID {
			continue
		}
		if other.Present {
			return fmt.Errorf("there is a node %s already, at %s: give each node a node-name of its own", q.Name, other.About.Address)
		}
		old = id
	}
	id := raft.ServerID(peer.ID)
	_, member := members[peer.ID]
	switch {
	case member && q.Empty: // it has forgotten what it voted for and what it had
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
	l.log.Info("a node with an empty data directory takes the place of one that is away", "node", q.Name, "id", peer.ID, "old_id", old)
	return l.raft.RemoveServer(raft.ServerID(old), 0, raftTimeout).Error()
}

// remove takes a member that is away out of the cluster.
func (l *leadership) remove(id string) error {
	state, member := l.fsm.memberState(id)
	switch {
	case !member:
		return nil
	case state.Present || id == l.id:
		return fmt.Errorf("%s is there; stop it first", l.fsm.name(id))
	}
	l.log.Info("a node is taken out of the cluster", "node", l.fsm.name(id), "id", id)
	return l.raft.RemoveServer(raft.ServerID(id), 0, raftTimeout).Error()
}

// keepMembership asks to be taken in again when no leader speaks to this node although others
// have one. It was forgotten then, or a member of the same name took its place.
func (n *Node) keepMembership() {
	for {
		select {
		case <-time.After(time.Second):
		case <-n.ctx.Done():
			return
		}
		if time.Since(n.LeaseUntil()) < silenceLimit {
			continue
		}
		others, _ := n.formation.look(n.ctx)
		for _, other := range others {
			if other.Cluster != n.clusterID() || other.Leader == "" {
				continue
			}
			if err := n.formation.join(n.ctx, other, false); err != nil {
				n.formation.say("asks to be a member again", "of", other.Name, "because", err)
			}
			break
		}
	}
}
