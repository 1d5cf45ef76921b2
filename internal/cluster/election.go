package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/tick"
)

// Raft replaces only a leader that has been silent for a second or two. This file replaces a leader
// whose process is gone or paused, and one that is much slower than another voter would be.

const (
	// earlyElectionTries is how often a member that the leader refuses asks the other voters.
	earlyElectionTries = 8
	// pausedAfter is the silence after which voters replace their leader. They get a heartbeat every
	// leaderTick. The election must end before the leases do, or every node would block its publishers.
	// A node that was recently late asks the leader before each reply, so its clients wait this long.
	pausedAfter = 2 * leaderTick
	// shortLease is the remaining lease at which voters replace a leader that answers too slowly. A lease
	// normally never falls below 1.3 s. They must reach each other within nearbyTrip, or the next leader
	// would be no faster.
	shortLease = 1100 * time.Millisecond
	nearbyTrip = 50 * time.Millisecond
	// pausedCheck is the time between two checks of a leader that is late, or has yet to answer.
	pausedCheck = 50 * time.Millisecond
	// slowerBy is the factor by which a node must be slower than others to count as slow.
	slowerBy = 4
	// compareInterval is the longest time between two comparisons of a slow leader with the other voters.
	compareInterval = 8 * time.Second
	// handOverInterval is the minimum time between two handovers by a slow leader.
	handOverInterval = 30 * time.Second
)

// electEarly starts an election if the leader's port refuses a majority of the voters. Each of them calls
// it, and only the one with the longest log stands, so that the vote is not split.
func (n *Node) electEarly(ctx context.Context, leader string) {
	voters := n.voters()
	if !slices.Contains(voters, n.config.ID) {
		return
	}
	term, needed := n.consensus().CurrentTerm(), len(voters)/2
	all := n.opinions(ctx, n.otherVoters(leader), inquiry{Suspect: leader}, needed)
	own := n.ownOpinion()
	own.Refused = true
	if ctx.Err() == nil && refusals(all) >= needed && candidate(append(all, own), term) == n.config.ID {
		n.log.Info("the leader's process is gone: starting an election", "node", n.name(leader))
		n.campaign()
	}
}

// replacePausedLeader starts an election when the leader fails a majority of the voters: they have not
// heard from it for pausedAfter, or their leases run short. It returns when ctx ends. The silence must
// outlast the inquiry, so slow links get more time.
func (n *Node) replacePausedLeader(ctx context.Context, leader string) {
	// The silence and the lease say nothing about a leader until it has answered this process.
	for before := n.session.until.Load(); n.session.until.Load() == before || n.leaseIsShort(); {
		if !sleep(ctx, pausedCheck) {
			return
		}
	}
	n.answeredBy.Store(&ctx)
	for sleep(ctx, n.nextLeaderCheck()) {
		r := n.consensus()
		heard := r.LastContact()
		if !n.leaderIsLate() || !slices.Contains(n.voters(), n.config.ID) {
			continue
		}
		term, needed := r.CurrentTerm(), len(n.voters())/2
		all := n.opinions(ctx, n.otherVoters(leader), inquiry{Silence: true}, needed)
		own := n.ownOpinion()
		own.Refused = true
		paused := time.Since(heard) >= pausedAfter && r.LastContact().Equal(heard)
		slow := n.leaseIsShort() && !slices.ContainsFunc(all, func(o opinion) bool { return o.took > nearbyTrip })
		if ctx.Err() == nil && refusals(all) >= needed && (paused || slow) && candidate(append(all, own), term) == n.config.ID {
			n.log.Info("the leader does not answer in time: starting an election", "node", n.name(leader))
			n.campaign()
			return
		}
		if !paused && !slow {
			sleep(ctx, leaderTick) // on slow links, leases are short all the time
		}
	}
}

// nextLeaderCheck returns the least time after which leaderIsLate can be true, or pausedCheck if it can be now.
func (n *Node) nextLeaderCheck() time.Duration {
	left := min(pausedAfter-time.Since(n.consensus().LastContact()), n.session.leaseLeft(n.fsm.index())-shortLease)
	if left <= 0 {
		return pausedCheck
	}
	return left
}

// leaderIsLate reports whether the current leader has answered this process before, and is now silent or
// lets its lease run short.
func (n *Node) leaderIsLate() bool {
	leads := n.answeredBy.Load()
	return leads != nil && (*leads).Err() == nil && (time.Since(n.consensus().LastContact()) >= pausedAfter || n.leaseIsShort())
}

// leaseIsShort reports whether this process's lease has less than shortLease left. A renewal counts only
// once its entries have arrived too, unless it is this node's disk that delays them.
func (n *Node) leaseIsShort() bool {
	if _, sync := n.raftLog.syncs.bounds(); sync >= lagLimit {
		return time.Until(n.LeaseUntil()) < shortLease
	}
	return n.session.leaseLeft(n.fsm.index()) < shortLease
}

// candidate returns the member that should stand for election, or "" if an election has begun since term.
func candidate(all []opinion, term uint64) string {
	var best opinion
	for _, o := range all {
		if o.Campaign || o.Term > term {
			return ""
		}
		if o.Refused && o.Eligible && cmp.Or(cmp.Compare(o.Last, best.Last), cmp.Compare(o.id, best.id)) > 0 {
			best = o
		}
	}
	return best.id
}

// campaign starts an election in which the voters do not wait for their leader to time out.
func (n *Node) campaign() { n.startElectionOn(n.config.ID) }

// startElectionOn makes a voter campaign.
func (n *Node) startElectionOn(id string) {
	request := &raft.TimeoutNowRequest{RPCHeader: raftHeader(n.config.ID)}
	_ = pastDeadConnections(func() error { // callers watch who leads
		return n.transport.TimeoutNow(raft.ServerID(id), raft.ServerAddress(id), request, &raft.TimeoutNowResponse{})
	})
}

// keepFastLeader hands leadership over if this node's disk or link is much slower than another voter's,
// because every commit waits for both. It returns when ctx ends.
func (n *Node) keepFastLeader(ctx context.Context, l *leadership) {
	for wait := leaderTick; sleep(ctx, wait-leaderTick+tick.Until(leaderTick)); {
		sync, _ := n.raftLog.syncs.bounds()
		_, trip := l.trips.bounds()
		if sync+trip < lagLimit || time.Since(n.handedOver) < handOverInterval {
			wait = leaderTick
			continue
		}
		wait = min(2*wait, compareInterval)
		trip = n.majorityTrip(ctx)
		all := n.opinions(ctx, n.otherVoters(""), inquiry{Measure: true}, 0)
		trip = min(trip, n.majorityTrip(ctx)) // one slow round trip is no reason to change
		to := faster(all, sync+trip)
		if state, _ := n.fsm.memberState(to); !state.Present {
			continue
		}
		n.log.Warn("this node is slow: handing Raft leadership to another", "node", n.name(to), "sync", sync, "round_trip", trip)
		if n.handOver(to) == nil {
			n.handedOver = time.Now()
		}
	}
}

// faster returns the member that would commit soonest, if the leader's time for a commit is long and that
// member's is much shorter. Otherwise it returns "".
func faster(all []opinion, commit time.Duration) (id string) {
	least := commit / slowerBy
	for _, o := range all {
		if cost := o.Sync + o.Trip; o.Eligible && commit >= lagLimit && cost < least {
			id, least = o.id, cost
		}
	}
	return id
}

// majorityTrip measures the time in which this node reaches a majority of the voters. It returns
// opinionTimeout if it does not.
func (n *Node) majorityTrip(ctx context.Context) (trip time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, opinionTimeout)
	defer cancel()
	others := n.otherVoters("")
	replies := make(chan *opinion, len(others))
	for _, id := range others {
		go func() { replies <- n.opinionOf(ctx, id, inquiry{Ping: true}) }()
	}
	needed := (len(others) + 1) / 2
	for i := 0; i < len(others) && needed > 0; i++ {
		if o := <-replies; o != nil {
			trip, needed = max(trip, o.took), needed-1
		}
	}
	if needed > 0 {
		return opinionTimeout
	}
	return trip
}

// sleep waits for d, and returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
