package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// A node that leaves for good gives up its vote before it stops. If it stopped first, two nodes that leave at the same time
// could each count on the other's vote, and the remaining members would have no majority to remove either of them.
// The leader takes one vote away at a time, and checks each time that the remaining voters can still decide.

// errVoteNeeded is the leader's refusal to take a member's vote away.
var errVoteNeeded = errors.New("the other voters would have no majority without it; first start or remove the nodes that are down")

// Resign has the leader take this node's vote away. After it has returned nil, the node gets no vote until it restarts, so
// its stop cannot cost the other members their majority. After an error the node goes on as an ordinary member.
func (n *Node) Resign(ctx context.Context) error {
	ctx, cancel := n.during(ctx)
	defer cancel()
	wasDraining := n.draining.Swap(true) // the leader promotes no member that drains
	err := n.askToResign(ctx)
	if err != nil {
		n.draining.Store(wasDraining)
	}
	return err
}

func (n *Node) askToResign(ctx context.Context) error {
	for {
		leader, changed := n.leaderNow()
		switch leader {
		case "":
		case n.config.ID:
			_ = n.handOver(n.drainSuccessors()...) // repeated until another voter can take over
		default:
			r, err := n.askMember(ctx, leader, question{Ask: "resign"})
			if err == nil && r.Refused == "" {
				return nil
			}
			if err == nil && r.Refused != notLeading {
				return errors.New(r.Refused)
			}
		}
		select {
		case <-changed:
		case <-time.After(retryPause):
		case <-ctx.Done():
			return errors.New("no other node has taken over in time")
		}
	}
}

// resign takes the vote of a member away. It returns raft.ErrNotLeader if the member should ask again.
func (l *leadership) resign(id string) error {
	if !l.changing.CompareAndSwap(false, true) {
		return raft.ErrNotLeader
	}
	defer l.changing.Store(false)
	last, _ := l.lastHeartbeat(id)
	if !last.Draining { // until a heartbeat says so, changeVoters would give the vote back
		return raft.ErrNotLeader
	}
	voters, up := 0, 0
	for _, member := range l.possibleVoters() {
		if !member.voter || member.id == id {
			continue
		}
		voters++
		if member.up {
			up++
		}
	}
	if up <= voters/2 {
		return errVoteNeeded
	}
	l.log.Info("a member gives up its vote", "node", l.fsm.name(id))
	return l.raft.DemoteVoter(raft.ServerID(id), 0, raftTimeout).Error()
}
