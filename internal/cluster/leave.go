package cluster

import (
	"context"
	"errors"
	"slices"
	"time"
)

// This file handles a node leaving the cluster, temporarily or permanently.

// during returns a context that ends when ctx ends or the node is closed. Without it, a caller waiting
// for a commit could wait forever.
func (n *Node) during(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(n.ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// Drain hands leadership and this node's vote to other members where possible, so that stopping the
// node does not pause the cluster. The node stays drained until it is closed.
func (n *Node) Drain(ctx context.Context) error { return n.drainWhile(ctx, n.needed) }

func (n *Node) drainWhile(ctx context.Context, needed func() bool) error {
	ctx, cancel := n.during(ctx)
	defer cancel()
	n.draining.Store(true)
	for needed() {
		_ = n.handOver(n.drainSuccessors()...) // repeated until another voter can take over
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// drainSuccessors returns the voters to which a draining leader may hand over. Of two voters, the other must be known
// to stay. If both drained, they would hand leadership back and forth, and neither would lead long enough to change the voters.
func (n *Node) drainSuccessors() []string {
	l, others := n.leadershipNow(), n.otherVoters("")
	if l == nil {
		return nil
	}
	if len(others) == 1 {
		last, _ := l.lastHeartbeat(others[0])
		if last.Seq == 0 || last.Draining {
			return nil
		}
	}
	return others
}

// needed reports whether stopping this node now would cause an avoidable pause for the others.
func (n *Node) needed() bool {
	others := 0
	for id, s := range n.fsm.memberStates() {
		if id != n.config.ID && s.Present {
			others++
		}
	}
	voters := n.voters()
	leader, _ := n.leaderNow()
	return others > 0 && (leader == n.config.ID || len(voters) < 3 && slices.Contains(voters, n.config.ID))
}

// Forget removes a member that is down from the cluster. If the node returns, it joins as a new
// member, unless Config.Departed forbids that.
func (n *Node) Forget(ctx context.Context, id string) error {
	if _, member := n.fsm.memberState(id); !member {
		return ErrNoMember
	}
	ctx, cancel := n.during(ctx)
	defer cancel()
	for {
		leader, changed := n.leaderNow()
		if leader != "" {
			r, err := n.askMember(ctx, leader, question{Ask: "remove", Target: id})
			switch {
			case err != nil || r.Refused == notLeading: // another node is or will soon be the leader
			case r.Refused == "":
				_ = n.Barrier(ctx) // so that Members no longer lists it
				return nil
			default:
				return errors.New(r.Refused)
			}
		}
		select {
		case <-changed:
		case <-time.After(retryPause):
		case <-ctx.Done():
			return ErrNoLeader
		}
	}
}

// Close ends this process's participation in the cluster. It notifies the other members, which then
// skip the heartbeat timeout, so the caller must have stopped serving clients first.
func (n *Node) Close() error {
	if !n.closing.CompareAndSwap(false, true) {
		return nil
	}
	n.handOverVote()
	n.retire()
	return n.close()
}

// handOverTimeout limits how long a stop waits for another member to get this node's vote.
const handOverTimeout = 5 * time.Second

// handOverVote keeps a planned stop from costing the others their majority.
func (n *Node) handOverVote() {
	if !n.isMember() || n.failing.Load() || n.dependants() == 0 {
		return
	}
	// Right after an election or a removal, this node may have no lease yet, or still count the removed member.
	brief, endBrief := context.WithTimeout(n.ctx, time.Second)
	defer endBrief()
	if n.Barrier(brief) != nil && !n.Leased() {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, handOverTimeout)
	defer cancel()
	err := n.drainWhile(ctx, n.voteMustMove)
	if err != nil {
		n.log.Warn("no other node has taken this node's vote: they may have no majority until it is back")
	}
}

// voteMustMove reports whether the other members that are up have no majority, but would after a change of voters.
func (n *Node) voteMustMove() bool { return n.dependants() > votersOf(len(n.fsm.memberStates()))/2 }

// dependants returns the number of other members that are up, or 0 if they do not need this node's vote for a majority.
func (n *Node) dependants() int {
	voters := n.voters()
	up, voting := 0, 0
	for id, s := range n.fsm.memberStates() {
		if id == n.config.ID || !s.Present {
			continue
		}
		up++
		if slices.Contains(voters, id) {
			voting++
		}
	}
	if !slices.Contains(voters, n.config.ID) || voting > len(voters)/2 {
		return 0
	}
	return up
}

// retire fences this process and transfers leadership, if that can be done quickly.
func (n *Node) retire() {
	ctx, cancel := context.WithTimeout(n.ctx, time.Second)
	defer cancel()
	if !n.isMember() || n.failing.Load() || len(n.fsm.memberStates()) < 2 {
		return
	}
	n.proposals.propose(ctx, item{
		kind: itemFence, target: n.config.ID, targetProcess: n.process, payload: n.config.Fence(n.config.ID, n.process),
	})
	_ = n.handOver(n.otherVoters("")...) // fails harmlessly on a follower, or if there is no other voter
}

// close stops all of the node's activity. Raft is shut down last, because it never completes the
// requests that are pending at its shutdown.
func (n *Node) close() error {
	n.cancel()
	err := n.closePorts()
	n.running.Wait()
	if r := n.consensus(); r != nil {
		n.transport.close() // Shutdown would wait for the heartbeats that are held
		r.Shutdown().Error()
	}
	return errors.Join(err, n.release())
}

// closePorts closes the listener and all connections.
func (n *Node) closePorts() error {
	var err error
	if n.listener != nil {
		err = n.listener.Close()
		n.listener = nil
	}
	if n.consensus() == nil && n.transport != nil { // Raft is not running, so incoming RPCs would never be answered
		err = errors.Join(err, n.transport.Close())
	}
	n.streams.close()
	return err
}
