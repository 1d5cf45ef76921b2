package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// leaderTick is how often the leader checks the members and answers their heartbeats.
	leaderTick = 250 * time.Millisecond
	// votersTick is how often the leader reviews the voters. It is short because a new cluster starts
	// with a single voter.
	votersTick = leaderTick
)

// leadership performs the leader's duties beyond Raft: it answers heartbeats, fences unresponsive
// members, adds and removes members, and chooses the voters. It lasts for one term as leader.
type leadership struct {
	id    string
	raft  *raft.Raft
	fsm   *fsm
	own   *session // this process's own session
	log   *slog.Logger
	fence func(id string, process uint64)            // proposes a fence, only while this node is the leader
	probe func(ctx context.Context, id string) error // checks whether a node accepts connections
	full  func() bool                                // reports whether the disk has no room for entries

	term     uint64
	changing atomic.Bool     // a change of voters is in progress
	wait     *sync.WaitGroup // tracks the goroutines started here

	urgent chan struct{} // signals that a member is waiting for an answer

	mu      sync.Mutex
	began   time.Time // start of the heartbeat timeouts
	members map[string]*presence

	// former is the previous leader, and formerHeard is this node's last contact with it as a
	// follower. The former leader's timeout counts from then.
	former      string
	formerHeard time.Time // guarded by mu
}

// presence is the leader's view of a member's process.
type presence struct {
	process   uint64
	heartbeat heartbeat
	heard     time.Time // when the last heartbeat arrived
	answered  time.Time // when the last answer was sent
	answers   chan answer
	told      uint64 // the last All value sent
	waits     bool   // the last heartbeat is unanswered
	refused   bool   // the node's port refuses connections
	probing   bool
}

// run performs the duties until ctx ends or the node loses leadership.
func (l *leadership) run(ctx context.Context) {
	// Commit an empty bundle first. It gives the machines an index in this term that members can wait
	// for, and it ensures that entries left by earlier leaders, such as fences, are applied before any
	// heartbeat is answered.
	term := l.term
	opening := l.raft.Apply((&bundle{node: l.id}).appendHead(nil), 0)
	if opening.Error() != nil {
		return
	}
	l.mu.Lock()
	l.began = time.Now()
	l.mu.Unlock()
	last, votersAt := time.Now(), time.Now()
	for ctx.Err() == nil {
		asked := time.Now()
		if asked.Sub(last) > time.Second { // this process was paused and may have missed heartbeats
			l.mu.Lock()
			l.began, l.formerHeard = asked, asked
			l.mu.Unlock()
		}
		last = asked
		own := l.own.next()
		waiting := l.waiting()
		if l.raft.VerifyLeader().Error() != nil || l.raft.CurrentTerm() != term {
			return
		}
		a := answer{Seq: own.Seq, Index: l.raft.CommitIndex()}
		if l.fsm.index() >= a.Index {
			a.Changed = min(l.fsm.lastChange(), a.Index)
		}
		l.own.answered(a)
		l.answer(waiting, a)
		if time.Since(asked) < time.Second { // otherwise it was this process that stalled
			l.fenceSilent()
		}
		if time.Since(votersAt) > votersTick && l.changing.CompareAndSwap(false, true) {
			votersAt = time.Now()
			l.wait.Go(func() {
				defer l.changing.Store(false)
				if l.full() {
					l.raft.LeadershipTransfer().Error() // to a node with disk space; fails harmlessly if there is no other voter
				}
				l.changeVoters()
			})
		}
		select {
		case <-time.After(leaderTick):
		case <-l.urgent:
		case <-l.own.wake:
		case <-ctx.Done():
		}
	}
}

// waiting takes the unanswered heartbeats.
func (l *leadership) waiting() map[*presence]uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	waiting := map[*presence]uint64{}
	for _, p := range l.members {
		if p.waits {
			waiting[p], p.waits = p.heartbeat.Seq, false
		}
	}
	return waiting
}

// answer answers the heartbeats that arrived before leadership was verified.
func (l *leadership) answer(waiting map[*presence]uint64, a answer) {
	a.All = l.allHave()
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, seq := range waiting {
		p.answered, a.Seq = time.Now(), seq
		select {
		case p.answers <- a:
		default: // the member is not reading
		}
	}
}

// serve handles a member's session until the member closes the connection.
func (l *leadership) serve(peer Peer, conn net.Conn) {
	answers := make(chan answer, 8)
	p := &presence{process: peer.Process, answers: answers}
	l.mu.Lock()
	if old := l.members[peer.ID]; old != nil {
		if old.process > peer.Process {
			l.mu.Unlock()
			return
		}
		p.answered = old.answered
	}
	l.members[peer.ID] = p
	l.mu.Unlock()

	var writing sync.WaitGroup
	writing.Go(func() {
		out := json.NewEncoder(conn)
		for a := range answers {
			conn.SetWriteDeadline(time.Now().Add(leaseTime))
			if out.Encode(a) != nil {
				conn.Close()
			}
		}
	})
	defer func() {
		l.mu.Lock()
		close(answers)
		p.answers, p.waits = nil, false
		l.mu.Unlock()
		writing.Wait()
	}()
	for d := json.NewDecoder(conn); ; {
		var b heartbeat
		if d.Decode(&b) != nil {
			return
		}
		l.mu.Lock()
		p.heartbeat, p.heard, p.waits, p.refused = b, time.Now(), true, false
		l.mu.Unlock()
		l.announceAll()
		if b.Urgent {
			select {
			case l.urgent <- struct{}{}:
			default:
			}
		}
	}
}

// announceAll sends the index that all members have applied to those waiting for it.
func (l *leadership) announceAll() {
	all := l.allHave()
	if all == 0 {
		return
	}
	l.own.allHave(all)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.members {
		// Leave room in the channel for answers. A slow reader gets this index with the next answer.
		if p.heartbeat.Wanted > p.told && p.heartbeat.Wanted <= all && p.answers != nil && len(p.answers) < cap(p.answers)/2 {
			p.answers <- answer{All: all}
			p.told = all
		}
	}
}

// allHave returns the index that every serving process has applied, or 0 if it is unknown. A process
// that starts serving first catches up with the commit index, so it need not be waited for until it
// reports Serving.
func (l *leadership) allHave() uint64 {
	all := l.fsm.index()
	members := l.fsm.memberStates()
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, state := range members {
		if !state.Present || id == l.id {
			continue
		}
		p := l.members[id]
		if p == nil || p.process != state.Process || p.heartbeat.Seq == 0 {
			return 0
		}
		if p.heartbeat.Serving {
			all = min(all, p.heartbeat.Applied)
		}
	}
	// The result is valid only if this node has been the leader throughout. Otherwise a later leader,
	// which may know of other processes, could have committed the applied entries.
	if l.raft.State() != raft.Leader || l.raft.CurrentTerm() != l.term {
		return 0
	}
	return all
}

// fenceSilent fences the processes whose heartbeats have timed out. A node that refuses connections
// has no running process, and is fenced as soon as its lease has certainly expired. So is the former
// leader, whose silence caused this election.
func (l *leadership) fenceSilent() {
	now := time.Now()
	for id, state := range l.fsm.memberStates() {
		if !state.Present || id == l.id {
			continue
		}
		l.mu.Lock()
		p := l.members[id]
		if p == nil || p.process < state.Process {
			p = &presence{process: state.Process}
			l.members[id] = p
		}
		heard, answered := later(l.began, p.heard), later(l.began, p.answered)
		gone := p.refused || id == l.former && now.Sub(later(l.formerHeard, p.heard)) > silenceLimit
		late := now.Sub(heard) > silenceLimit || gone && now.Sub(answered) > leaseTime+leaderTick
		probe := !late && !p.probing && now.Sub(heard) > heartbeatInterval+leaderTick
		p.probing = p.probing || probe
		l.mu.Unlock()
		if late {
			l.fence(id, state.Process)
		}
		if probe {
			l.wait.Go(func() { l.probeMember(id, p) })
		}
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// probeMember checks whether an unresponsive member's port refuses connections.
func (l *leadership) probeMember(id string, p *presence) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	err := l.probe(ctx, id)
	l.mu.Lock()
	defer l.mu.Unlock()
	p.probing, p.refused = false, errors.Is(err, syscall.ECONNREFUSED)
}

// keepLeadership runs the leader's duties whenever this node is the leader.
func (n *Node) keepLeadership() {
	for n.ctx.Err() == nil {
		leader, changed := n.leaderNow()
		if leader != n.config.ID {
			select {
			case <-changed:
			case <-n.ctx.Done():
			}
			continue
		}
		l := &leadership{
			id: n.config.ID, raft: n.consensus(), term: n.consensus().CurrentTerm(), fsm: n.fsm, own: n.session, log: n.log, wait: &n.running,
			fence: n.fence, full: n.full, urgent: make(chan struct{}, 1), members: map[string]*presence{},
			probe: func(ctx context.Context, id string) error {
				conn, err := n.dial(ctx, id, serviceMeet)
				if err == nil {
					conn.Close()
				}
				return err
			},
		}
		l.former, l.formerHeard = n.formerLeader()
		n.setLeadership(l)
		ctx, cancel := n.whileLeads(n.config.ID)
		l.run(ctx)
		cancel()
		n.setLeadership(nil)
		n.session.broken()
		n.pause(retryPause)
	}
}

func (n *Node) setLeadership(l *leadership) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leading = l
}

// leadershipNow returns the current leadership, or nil if this node is not the leader.
func (n *Node) leadershipNow() *leadership {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leading
}

// fence submits a fence to the local Raft instance only. It is never forwarded, because another leader
// may have received heartbeats from that process.
func (n *Node) fence(id string, process uint64) {
	n.newLocalLog().send(n.proposals.bundle(item{
		kind: itemFence, target: id, targetProcess: process, payload: n.config.Fence(id, process),
	}))
}
