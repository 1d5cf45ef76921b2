package cluster

import (
	"context"
	"slices"
	"time"
)

// The leader takes a process through these states.
//
//	present ── silent for 3 s, or its session ends and its port refuses ──► fenced
//	fenced ─── its port also refuses other members, or a long silence ────► expired
//	fenced, expired ── it registers again ────────────────────────────────► present

// Failover splits the fence in two steps, so that the first can come early and the second late.
type Failover struct {
	// Suspend replaces Config.Fence for a process that may still be running, possibly with a lease.
	Suspend func(id string, process uint64) []byte
	// Expire returns the entry that tells the machines that a fenced process is gone, or nil if that
	// would change nothing. It is called on the leader, again and again until it returns nil.
	Expire func(id string, process uint64) []byte
	// ExpireAfter is the silence after which a process counts as gone.
	ExpireAfter time.Duration
}

const (
	// distrustTime is how long refusals are ignored for a process that has outlived one. A firewall
	// that keeps resetting connections would otherwise move its work back and forth.
	distrustTime = 10 * time.Minute
	// maxWitnesses is the number of members that the leader asks to confirm a refusal.
	maxWitnesses = 4
)

// suspicion is what the leader knows about the death of a process. A heartbeat disproves it.
type suspicion struct {
	reset   bool      // its session has ended, and it has not been probed since
	refused bool      // its port refuses connections
	early   bool      // it was fenced for that, without waiting for its lease
	gone    bool      // its port refuses other members too
	expired bool      // nothing is left to expire
	probed  time.Time // start of the last probe
}

// checkMembers probes, fences and expires the processes that do not send heartbeats.
func (l *leadership) checkMembers(ctx context.Context) {
	members := l.fsm.memberStates()
	for id, state := range members {
		if id == l.id || state.Process == 0 {
			continue
		}
		l.mu.Lock()
		p := l.members[id]
		if p == nil || p.process < state.Process {
			p = &presence{process: state.Process}
			p.reset = id == l.former // this node's session with it has ended
			l.members[id] = p
		}
		late := state.Present && l.timedOut(id, p)
		task := l.nextTask(ctx, id, p, state)
		l.mu.Unlock()
		if late {
			l.node.newLocalLog().send(l.fence(id, state.Process))
		}
		if task != nil {
			l.wait.Go(task)
		}
	}
}

// timedOut reports whether a process must be fenced, and its lease has certainly expired. That is sooner
// for one whose port refuses connections, and for the former leader, whose silence caused this
// election. The caller holds mu.
func (l *leadership) timedOut(id string, p *presence) bool {
	now := time.Now()
	heard, answered := later(l.began, p.heard), later(l.began, p.answered)
	down := p.refused || id == l.former && now.Sub(later(l.formerHeard, p.heard)) > silenceLimit
	return now.Sub(heard) > silenceLimit || down && now.Sub(answered) > leaseTime+leaseMargin
}

// nextTimeout returns a channel that receives when a process has been silent for too long, or nil if none will be within
// leaderTick.
func (l *leadership) nextTimeout() <-chan time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	least := leaderTick
	for _, p := range l.members {
		if left := silenceLimit - time.Since(later(l.began, p.heard)); left >= 0 {
			least = min(least, left)
		}
	}
	if least == leaderTick {
		return nil
	}
	return time.After(least + time.Millisecond)
}

// nextTask returns the next slow step for a process, or nil. Only one runs at a time. The caller holds
// mu.
func (l *leadership) nextTask(ctx context.Context, id string, p *presence, state memberState) func() {
	now := time.Now()
	silent := now.Sub(later(l.began, p.heard))
	switch {
	case p.busy, !state.Present && p.expired:
		return nil
	case !state.Present && (p.gone || silent > silenceLimit && now.Sub(state.fenced) > l.node.config.Failover.ExpireAfter-silenceLimit):
		p.busy = true
		return func() { l.expire(id, state.Process, p) }
	case p.reset || silent > heartbeatInterval+leaderTick && now.Sub(p.probed) >= leaderTick:
		p.busy, p.reset, p.probed = true, false, now
		return func() { l.probeMember(ctx, id, state, p) }
	}
	return nil
}

// probeMember checks whether an unresponsive process's port refuses connections. If so,
// it fences the process at once, and then asks other members whether they are refused too.
func (l *leadership) probeMember(ctx context.Context, id string, state memberState, p *presence) {
	refused := isRefusal(l.node.probe(ctx, id))
	l.mu.Lock()
	p.refused = refused
	early := refused && l.members[id] == p && p.answers == nil && time.Now().After(p.distrusted)
	p.early = p.early || early
	l.mu.Unlock()
	if early && state.Present {
		early = l.commit(l.fence(id, state.Process))
	}
	gone := early && l.othersRefused(ctx, id)
	l.mu.Lock()
	p.busy, p.gone = false, gone
	again := gone || p.reset
	l.mu.Unlock()
	if again {
		l.wake()
	}
}

// othersRefused reports whether other members confirm that a node's port refuses connections, and none
// of them reaches it. If no other member is up, the leader's own view has to do.
func (l *leadership) othersRefused(ctx context.Context, id string) bool {
	var witnesses []string
	for other, state := range l.fsm.memberStates() {
		if state.Present && other != l.id && other != id && len(witnesses) < maxWitnesses {
			witnesses = append(witnesses, other)
		}
	}
	all := l.node.opinions(ctx, witnesses, inquiry{Suspect: id}, 1)
	return len(witnesses) == 0 || refusals(all) > 0 && !slices.ContainsFunc(all, func(o opinion) bool { return o.Reached })
}

// expire tells the machines that a fenced process is gone.
func (l *leadership) expire(id string, process uint64, p *presence) {
	entry := l.node.config.Failover.Expire(id, process)
	if entry != nil {
		l.commit(l.node.proposals.bundle(item{kind: itemEntry, payload: entry}))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	p.busy, p.expired = false, entry == nil
}

// fence returns the bundle that fences a process. It must go to the local Raft instance only, because
// another leader may have received heartbeats from that process.
func (l *leadership) fence(id string, process uint64) []byte {
	return l.node.proposals.bundle(item{kind: itemFence, target: id, targetProcess: process, payload: l.node.config.Failover.Suspend(id, process)})
}

// commit submits a bundle to the local Raft instance, and reports whether it was applied.
func (l *leadership) commit(bundle []byte) bool {
	return l.node.raftLog.ready(len(bundle)) && l.raft.CurrentTerm() == l.term && l.raft.Apply(bundle, 0).Error() == nil
}

// mayHoldLease reports whether a fenced process may be running with a lease, and so may serve clients
// without asking for changes. p may be nil. The caller holds mu.
func (l *leadership) mayHoldLease(state memberState, p *presence) bool {
	answered := l.began
	if p != nil {
		if p.gone || p.process > state.Process {
			return false
		}
		answered = later(answered, p.answered)
	}
	return time.Since(state.fenced) < leaseTime && (l.began.IsZero() || time.Since(answered) < leaseTime)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
