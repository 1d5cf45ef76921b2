package cluster

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"amqpd/internal/plumbing/tick"
)

const (
	// leaderTick is how often the leader checks the members and answers their heartbeats.
	leaderTick = 200 * time.Millisecond
	// votersTick is how often the leader reviews the voters. It is short because a new cluster starts
	// with a single voter.
	votersTick = leaderTick
)

// leadership performs the leader's duties beyond Raft: it answers heartbeats, fences unresponsive
// members, adds and removes members, and chooses the voters. It lasts for one term as leader.
type leadership struct {
	node *Node
	id   string
	raft *raft.Raft
	fsm  *fsm
	own  *session // this process's own session
	log  *slog.Logger

	term     uint64
	changing atomic.Bool     // a change of voters is in progress
	wait     *sync.WaitGroup // tracks the goroutines started here

	urgent  chan struct{}      // signals that a member is waiting for an answer, or may be down
	spreads chan struct{}      // signals that spreading has grown
	toAsk   chan raft.ServerID // unbuffered; hands a voter to an idle askVoters
	trips   timings            // of confirming leadership with a majority

	mu      sync.Mutex
	began   time.Time // start of the heartbeat timeouts
	members map[string]*presence

	spreading  []spreading // by index; see lag.go
	lastSpread uint64      // index of the last change added to spreading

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
	told      uint64    // the last All value sent
	waits     bool      // the last heartbeat is unanswered
	toldLate  time.Time // when it was last told that it is late

	suspicion
	busy       bool      // a task of nextTask is running
	distrusted time.Time // until when refusals do not speed up its fence
}

// offer sends an answer that confirms no heartbeat, unless the member is not reading. It leaves room for
// those that do. The caller holds leadership.mu.
func (p *presence) offer(a answer) bool {
	if p.answers == nil || len(p.answers) >= cap(p.answers)/2 {
		return false
	}
	p.answers <- a
	return true
}

// wake makes run check the members now.
func (l *leadership) wake() { signal(l.urgent) }

// run performs the duties until ctx ends or the node loses leadership.
func (l *leadership) run(ctx context.Context) {
	// Commit an empty bundle first. It gives the machines an index in this term that members can wait
	// for, and it ensures that entries left by earlier leaders, such as fences, are applied before any
	// heartbeat is answered.
	opening := l.raft.Apply((&bundle{node: l.id}).appendHead(nil), 0)
	if opening.Error() != nil {
		return
	}
	l.mu.Lock()
	l.began = time.Now()
	l.mu.Unlock()
	last, votersAt := time.Now(), time.Now()
	for ctx.Err() == nil {
		asked, next := time.Now(), tick.Next(leaderTick)
		if asked.Sub(last) > time.Second { // this process was paused and may have missed heartbeats
			l.mu.Lock()
			l.began, l.formerHeard = asked, asked
			l.mu.Unlock()
		}
		last = asked
		own := l.own.next()
		waiting := l.waiting()
		if !l.verify(ctx) {
			return
		}
		l.trips.since(asked)
		a := answer{Seq: own.Seq, Index: l.raft.CommitIndex()}
		if l.fsm.index() >= a.Index {
			a.Changed = min(l.fsm.lastChange(), a.Index)
		}
		l.own.answered(a)
		l.answer(waiting, a)
		l.announceAll()
		l.repeatCommit(a.Index)
		if time.Since(asked) < time.Second { // otherwise it was this process that stalled
			l.checkMembers(ctx)
		}
		if time.Since(votersAt) > votersTick && l.changing.CompareAndSwap(false, true) {
			votersAt = time.Now()
			l.wait.Go(func() {
				defer l.changing.Store(false)
				if l.node.full() {
					_ = l.node.handOver(l.node.otherVoters("")...) // to a node with disk space; fails harmlessly if there is no other voter
				}
				l.changeVoters()
			})
		}
		select {
		case <-next:
		case <-l.nextTimeout():
		case <-l.urgent:
		case <-l.own.wake:
		case <-ctx.Done():
		}
	}
}

// repeatCommit announces the commit index again to the members that have not applied it. They may have been down, or have
// received the entry after the announcement.
func (l *leadership) repeatCommit(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, p := range l.members {
		if p.answers != nil && p.heartbeat.Applied < index {
			l.node.commits.repeat(raft.ServerID(id))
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
	a.All = l.allHave(l.fsm.indexAndMembers())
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
		if old.process > peer.Process && time.Since(old.heard) < silenceLimit { // later, peer may be the newer one; see checkNumber
			l.mu.Unlock()
			return
		}
		p.answered = old.answered
		if old.process == p.process {
			p.heard, p.distrusted = old.heard, old.distrusted
			if old.early {
				p.distrusted = time.Now().Add(distrustTime)
			}
		}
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
		p.answers, p.waits, p.reset = nil, false, true
		l.mu.Unlock()
		l.wake()
		writing.Wait()
	}()
	for d := json.NewDecoder(conn); ; {
		var b heartbeat
		if d.Decode(&b) != nil {
			return
		}
		l.mu.Lock()
		p.heartbeat, p.heard, p.waits, p.suspicion = b, time.Now(), true, suspicion{}
		l.mu.Unlock()
		l.announceAll()
		if b.Urgent {
			l.wake()
		}
	}
}

// announceAll sends the index that all members have applied to those waiting for it.
func (l *leadership) announceAll() {
	index, members := l.fsm.indexAndMembers()
	l.noteSpread(members)
	all := l.allHave(index, members)
	if all == 0 {
		return
	}
	l.own.allHave(all)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.members {
		// A slow reader gets this index with the next answer.
		if p.heartbeat.Wanted > p.told && p.heartbeat.Wanted <= all && p.offer(answer{All: all}) {
			p.told = all
		}
	}
}

// allHave returns the index that every serving process has applied, or 0 if it is unknown. A process
// that starts serving first catches up with the commit index, so it need not be waited for until it
// reports Serving. all and members are the leader's own state.
func (l *leadership) allHave(all uint64, members map[string]memberState) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, state := range members {
		p := l.members[id]
		if id == l.id || !state.Present && !l.mayHoldLease(state, p) {
			continue
		}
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
			node: n, id: n.config.ID, raft: n.consensus(), term: n.consensus().CurrentTerm(), fsm: n.fsm, own: n.session, log: n.log,
			wait: &n.running, urgent: make(chan struct{}, 1), spreads: make(chan struct{}, 1), members: map[string]*presence{},
			toAsk: make(chan raft.ServerID),
		}
		l.former, l.formerHeard = n.formerLeader()
		n.setLeadership(l)
		ctx, cancel := n.whileLeads(n.config.ID)
		var duties sync.WaitGroup
		duties.Go(func() { l.watchLag(ctx) })
		duties.Go(func() { n.keepFastLeader(ctx, l) })
		l.run(ctx)
		cancel()
		n.setLeadership(nil)
		n.session.broken()
		duties.Wait()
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
