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
	// leaderTick is how often the leader looks at the others and answers them.
	leaderTick = 250 * time.Millisecond
	// votersTick is how often it thinks about who votes: a new cluster has one vote at first.
	votersTick = leaderTick
)

// leadership is what the leader does beside leading Raft: it answers members, fences silent ones, adds
// and removes some, and chooses voters. It lasts as long as this node leads in one term.
type leadership struct {
	id    string
	raft  *raft.Raft
	fsm   *fsm
	own   *session // this process's
	log   *slog.Logger
	fence func(id string, process uint64)            // proposes a fence, as leader or not at all
	probe func(ctx context.Context, id string) error // connects to a node
	full  func() bool                                // the disk takes no entries

	term     uint64
	changing atomic.Bool     // who votes
	wait     *sync.WaitGroup // for what was begun here

	urgent chan struct{} // holds an element when somebody waits for an answer

	mu      sync.Mutex
	began   time.Time // when silence began to count
	members map[string]*presence

	// The member that led before, and when this node heard of it last as a follower: its silence counts from there.
	former      string
	formerHeard time.Time // guarded by mu
}

// presence is what the leader knows of a member's process.
type presence struct {
	process   uint64
	heartbeat heartbeat
	heard     time.Time // when the last heartbeat came
	answered  time.Time // when the last answer went
	answers   chan answer
	told      uint64 // what all have, last
	waits     bool   // the last heartbeat has no answer yet
	refused   bool   // nobody listens where it did
	probing   bool
}

// run returns when ctx ends, or the node does not lead any more.
func (l *leadership) run(ctx context.Context) {
	// Everything behind this entry is visible to machines, so that members can wait for it; and
	// what earlier leaders left in the log, fences say, is applied before anybody is answered.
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
		if asked.Sub(last) > time.Second { // this process stood still; the others may have spoken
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
		if time.Since(asked) < time.Second { // else this process is the one that was away
			l.fenceSilent()
		}
		if time.Since(votersAt) > votersTick && l.changing.CompareAndSwap(false, true) {
			votersAt = time.Now()
			l.wait.Go(func() {
				defer l.changing.Store(false)
				if l.full() {
					l.raft.LeadershipTransfer().Error() // to somebody whose disk takes entries; in vain if nobody else votes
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

// waiting returns the heartbeats that have no answer.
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

// answer answers heartbeats that came before the node was found to lead.
func (l *leadership) answer(waiting map[*presence]uint64, a answer) {
	a.All = l.allHave()
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, seq := range waiting {
		p.answered, a.Seq = time.Now(), seq
		select {
		case p.answers <- a:
		default: // it does not read
		}
	}
}

// serve answers a member until it ends the connection.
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
		l.tellAll()
		if b.Urgent {
			select {
			case l.urgent <- struct{}{}:
			default:
			}
		}
	}
}

// tellAll tells who waits for it what all have applied.
func (l *leadership) tellAll() {
	all := l.allHave()
	if all == 0 {
		return
	}
	l.own.allHave(all)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.members {
		// If it does not read it hears this with the next answer, for which there is room.
		if p.heartbeat.Wanted > p.told && p.heartbeat.Wanted <= all && p.answers != nil && len(p.answers) < cap(p.answers)/2 {
			p.answers <- answer{All: all}
			p.told = all
		}
	}
}

// allHave returns what every process that serves clients has applied, 0 if that is not known. One
// that begins to serve asks first what was committed, so it need not be waited for before it has
// said so.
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
	// Only who leads all along can say so: what it has applied was committed by nobody later, who
	// may have heard of other processes.
	if l.raft.State() != raft.Leader || l.raft.CurrentTerm() != l.term {
		return 0
	}
	return all
}

// fenceSilent fences the processes that were silent for too long. A node that refuses
// connections has no process any more; it may be fenced as soon as its lease is surely over. So may the former
// leader, whose silence has led to this leadership.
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
			l.wait.Go(func() { l.look(id, p) })
		}
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// look finds out whether anybody listens where a silent member did.
func (l *leadership) look(id string, p *presence) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	err := l.probe(ctx, id)
	l.mu.Lock()
	defer l.mu.Unlock()
	p.probing, p.refused = false, errors.Is(err, syscall.ECONNREFUSED)
}

// keepLeadership does the leader's duties whenever this node leads.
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

// leadershipNow returns nil if this node does not lead.
func (n *Node) leadershipNow() *leadership {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leading
}

// fence has the leader's fence of a process applied, or nothing: a fence that another leader
// would take over could end a process that this one has heard.
func (n *Node) fence(id string, process uint64) {
	n.newLocalLog().send(n.proposals.bundle(item{
		kind: itemFence, target: id, targetProcess: process, payload: n.config.Fence(id, process),
	}))
}
