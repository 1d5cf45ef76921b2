package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/plumbing/tick"
)

// serviceSession is the service on which members send heartbeats to the leader.
const serviceSession = "session"

const (
	// heartbeatInterval is the longest time between a member's heartbeats. As a multiple of leaderTick it needs no wake-up
	// of its own.
	heartbeatInterval = 2 * leaderTick
	// leaseTime is how long the leader promises not to fence a process that it has answered, unless its
	// port refuses connections. The process counts from sending the heartbeat, and the leader from
	// sending the answer.
	leaseTime = 2 * time.Second
	// leaseMargin is how much longer the leader waits, because clocks run at different rates.
	leaseMargin = 250 * time.Millisecond
	// silenceLimit is the heartbeat timeout, after which the leader fences a process.
	silenceLimit = 3 * time.Second
)

// heartbeat is a member's periodic message to the leader.
type heartbeat struct {
	Seq      uint64
	Applied  uint64 // index applied by the member's machine
	Serving  bool   `json:",omitempty"` // the member serves clients, which could see stale state
	Wanted   uint64 `json:",omitempty"` // a caller is waiting for all members to apply this index
	Draining bool   `json:",omitempty"`
	Urgent   bool   `json:",omitempty"` // the member has no lease, or a caller is waiting for the answer
}

// answer confirms that the sender was the leader when heartbeat Seq, and all earlier ones, arrived. An
// answer with Seq 0 carries only All or Late.
type answer struct {
	Seq   uint64
	Index uint64 // the commit index at that time
	// Changed is the last entry up to Index that changes the machine, or 0 if that is unknown. A
	// member with a slow disk then gets its lease without applying the marks after that entry.
	Changed uint64 `json:",omitempty"`
	All     uint64 `json:",omitempty"` // index applied by every process that serves clients
	Late    bool   `json:",omitempty"` // the member is late with a change; see lag.go
}

// lastChange returns an index that covers every change of the machine up to Index.
func (a answer) lastChange() uint64 { return cmp.Or(a.Changed, a.Index) }

// session is this process's side of the heartbeat exchange. The leader answers its own session
// directly.
type session struct {
	heartbeat func() heartbeat // returns the current heartbeat contents

	clock *clock         // source of all times in this struct
	until atomic.Int64   // end of the lease
	sure  atomic.Int64   // end of the latest lease whose index this process has applied
	later []pendingLease // later leases whose indexes are not applied yet, oldest first; guarded by mu

	resumed atomic.Int64 // when a lease last began after the one before had expired, or 0

	committed atomic.Uint64 // index of the last change, as of the leader's latest answer

	mu      sync.Mutex
	seq     uint64
	sent    map[uint64]time.Duration // send time of each unanswered heartbeat
	readers []*reader
	wanted  uint64 // highest index that a caller wants all members to apply
	all     uint64 // index applied by all serving members

	spread notifier      // notified when all advances
	wake   chan struct{} // signals that a heartbeat should be sent now
	late   chan struct{} // signals that the leader has found this process late
}

// reader is a read call waiting for a commit index obtained after the call began.
type reader struct {
	seq    uint64 // the first heartbeat whose answer qualifies; 0 until it is sent
	answer chan answer
}

func newSession(clock *clock, heartbeat func() heartbeat) *session {
	return &session{heartbeat: heartbeat, clock: clock, sent: map[uint64]time.Duration{}, wake: make(chan struct{}, 1), late: make(chan struct{}, 1)}
}

// leaseUntil returns the end of the lease.
func (s *session) leaseUntil() time.Time { return s.clock.time(time.Duration(s.until.Load())) }

// leaseResumed implements Node.LeaseResumed.
func (s *session) leaseResumed() time.Time {
	at := s.resumed.Load()
	if at == 0 {
		return time.Time{}
	}
	return s.clock.time(time.Duration(at))
}

// pendingLease is a lease that takes effect once the machine has applied index. Before that, the
// machine may lack a fence of this very process.
type pendingLease struct {
	index uint64
	until int64
}

// leased reports whether this process holds a valid lease, given the machine's applied index. While it
// does, no other process can have taken over its work.
func (s *session) leased(applied uint64) bool {
	now := int64(s.clock.now())
	if now < s.sure.Load() {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.catchUp(applied)
	return now < s.sure.Load()
}

// leaseLeft returns for how long leased stays true without another answer or entry.
func (s *session) leaseLeft(applied uint64) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.catchUp(applied)
	return time.Duration(s.sure.Load()) - s.clock.now()
}

// catchUp activates the pending leases whose indexes have been applied, and drops those that have
// expired. The caller holds mu.
func (s *session) catchUp(applied uint64) {
	now := int64(s.clock.now())
	s.later = slices.DeleteFunc(s.later, func(l pendingLease) bool {
		if l.index <= applied {
			s.sure.Store(max(s.sure.Load(), l.until))
		}
		return l.index <= applied || l.until < now
	})
}

// readIndex returns an index that covers everything that was committed before the call.
func (s *session) readIndex(ctx context.Context) (uint64, error) {
	a, err := s.read(ctx)
	return a.Index, err
}

// read returns the leader's answer to a heartbeat that was sent after the call began.
func (s *session) read(ctx context.Context) (answer, error) {
	r := &reader{answer: make(chan answer, 1)}
	s.mu.Lock()
	s.readers = append(s.readers, r)
	s.mu.Unlock()
	s.sendNow()
	select {
	case a := <-r.answer:
		return a, nil
	case <-ctx.Done():
		s.mu.Lock()
		defer s.mu.Unlock()
		s.readers = slices.DeleteFunc(s.readers, func(other *reader) bool { return other == r })
		return answer{}, ErrNoLeader
	}
}

// sendNow triggers an immediate heartbeat.
func (s *session) sendNow() { signal(s.wake) }

// want records that a caller is waiting for all members to apply index. It reports whether the leader has to be told,
// which it need not if they have applied it, or if an index at least as high is wanted already.
func (s *session) want(index uint64) (tell bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	tell = index > max(s.wanted, s.all)
	s.wanted = max(s.wanted, index)
	return tell
}

// awaitAll blocks until all serving members have applied index.
func (s *session) awaitAll(ctx context.Context, index uint64) {
	for {
		spread := s.spread.next()
		s.mu.Lock()
		over := s.all >= index
		s.mu.Unlock()
		if over {
			return
		}
		select {
		case <-spread:
		case <-ctx.Done():
			return
		}
	}
}

// allHave records that all serving members have applied index.
func (s *session) allHave(index uint64) {
	s.mu.Lock()
	rose := index > s.all
	s.all = max(s.all, index)
	s.mu.Unlock()
	if rose {
		s.spread.notify()
	}
}

// next returns the heartbeat to send now. Its contents are read after the waiting readers have been
// assigned to it, because a reader may depend on the leader seeing a state change made just before.
func (s *session) next() heartbeat {
	seq, wanted, urgent := s.begin()
	b := s.heartbeat()
	b.Seq, b.Wanted, b.Urgent = seq, wanted, urgent
	return b
}

// begin assigns the next heartbeat number, and attaches all waiting readers to it.
func (s *session) begin() (seq, wanted uint64, urgent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seq++
	now := s.clock.now()
	s.sent[s.seq] = now
	urgent = int64(now) > s.until.Load()
	for _, r := range s.readers {
		if r.seq == 0 {
			r.seq, urgent = s.seq, true
		}
	}
	if s.wanted > s.all {
		wanted = s.wanted
	}
	return s.seq, wanted, urgent
}

// answered processes an answer from the leader.
func (s *session) answered(a answer) {
	s.allHave(a.All)
	if a.Index > 0 {
		s.committed.Store(a.lastChange())
	}
	if a.Late {
		signal(s.late)
	}
	applied := s.heartbeat().Applied
	s.mu.Lock()
	defer s.mu.Unlock()
	if sent, ok := s.sent[a.Seq]; ok {
		if until, now := s.until.Load(), int64(s.clock.now()); until != 0 && until <= now {
			s.resumed.Store(now)
		}
		s.until.Store(max(s.until.Load(), int64(sent+leaseTime)))
		s.later = append(s.later, pendingLease{a.lastChange(), s.until.Load()})
		s.catchUp(applied)
	}
	for seq := range s.sent {
		if seq <= a.Seq {
			delete(s.sent, seq)
		}
	}
	s.readers = slices.DeleteFunc(s.readers, func(r *reader) bool {
		if r.seq == 0 || r.seq > a.Seq {
			return false
		}
		r.answer <- a
		return true
	})
}

// broken discards the heartbeats that can no longer be answered.
func (s *session) broken() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.sent)
	for _, r := range s.readers {
		r.seq = 0
	}
}

// run exchanges heartbeats with the leader over conn, until the connection fails or ctx ends.
func (s *session) run(ctx context.Context, conn net.Conn) {
	defer s.broken()
	var last atomic.Int64 // when the last answer arrived
	last.Store(int64(s.clock.now()))
	lost := make(chan struct{})
	go func() {
		defer close(lost)
		for d := json.NewDecoder(conn); ; {
			var a answer
			if d.Decode(&a) != nil || ctx.Err() != nil {
				return
			}
			last.Store(int64(s.clock.now()))
			s.answered(a)
		}
	}()
	defer func() {
		conn.Close()
		<-lost
	}()
	out, due := json.NewEncoder(conn), time.NewTimer(heartbeatInterval)
	defer due.Stop()
	for {
		conn.SetWriteDeadline(time.Now().Add(leaseTime))
		if out.Encode(s.next()) != nil || s.clock.now()-time.Duration(last.Load()) > leaseTime {
			return
		}
		due.Reset(tick.Until(heartbeatInterval))
		select {
		case <-s.wake:
		case <-due.C:
		case <-lost:
			return
		case <-ctx.Done():
			return
		}
	}
}

// keepSession maintains this process's session with the current leader.
func (n *Node) keepSession() {
	for n.ctx.Err() == nil {
		leader, changed := n.leaderNow()
		if leader == "" || leader == n.config.ID {
			select {
			case <-changed:
			case <-n.ctx.Done():
			}
			continue
		}
		n.followLeader(leader)
	}
}

// followLeader keeps a session with one leader, for as long as it leads.
func (n *Node) followLeader(leader string) {
	led, stop := n.whileLeads(leader)
	defer stop()
	n.running.Go(func() { n.replacePausedLeader(led, leader) })
	for pause, refused := firstRetry, 0; ; pause = min(2*pause, retryPause) {
		ctx, cancel := context.WithTimeout(led, dialTimeout)
		conn, err := n.dial(ctx, leader, serviceSession)
		cancel()
		n.hurry(isRefusal(err))
		switch began := time.Now(); {
		case err == nil:
			n.setSession(leader)
			n.session.run(led, conn)
			n.setSession("")
			if refused = 0; time.Since(began) > retryPause {
				pause = firstRetry
			}
		case isRefusal(err) && refused < earlyElectionTries:
			refused++
			n.electEarly(led, leader)
		}
		if !sleep(led, pause) {
			return
		}
	}
}

func (n *Node) setSession(leader string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sessionWith = leader
}

// serveSession handles another member's session if this node is the leader.
func (n *Node) serveSession(peer Peer, conn net.Conn) {
	if o := n.leadershipNow(); o != nil {
		o.serve(peer, conn)
	}
}
