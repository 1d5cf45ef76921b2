package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// serviceSession is where a member tells the leader that it is there.
const serviceSession = "session"

const (
	// heartbeatInterval is how often a member tells the leader that it is there.
	heartbeatInterval = 500 * time.Millisecond
	// leaseTime is how long the leader lets a process alone that it has answered. The process
	// counts it from when it asked, the leader from when it answered.
	leaseTime = 2 * time.Second
	// silenceLimit is how long the leader waits for a process that it does not hear.
	silenceLimit = 3 * time.Second
)

// heartbeat is what a member tells the leader.
type heartbeat struct {
	Seq      uint64
	Applied  uint64 // what its machine has
	Serving  bool   `json:",omitempty"` // it has clients, who may see what the machine lacks
	Wanted   uint64 `json:",omitempty"` // somebody waits until all have this
	Draining bool   `json:",omitempty"`
	Urgent   bool   `json:",omitempty"` // it has no lease, or somebody waits for the answer
}

// answer says that the node led when the heartbeat Seq came, and everything before it. With Seq 0 it says
// only what all have.
type answer struct {
	Seq   uint64
	Index uint64 // what was committed then
	// Changed is the last entry up to Index that changes a machine; 0: any may. A slow disk need not have the
	// marks behind it for a lease.
	Changed uint64 `json:",omitempty"`
	All     uint64 `json:",omitempty"` // what every process that serves clients has applied
}

// session is this process's side. The process that leads answers itself.
type session struct {
	heartbeat func() heartbeat // with what there is to tell

	clock *clock       // the times here are its readings
	until atomic.Int64 // end of the lease
	sure  atomic.Int64 // end of the latest one whose answer this process has caught up with
	later caughtUp     // guarded by mu: a later one, for when it has

	mu      sync.Mutex
	seq     uint64
	sent    map[uint64]time.Duration // when heartbeats went that have no answer
	readers []*reader
	wanted  uint64 // the highest index that somebody wants all to have
	all     uint64 // what all have

	spread bell          // all rose
	wake   chan struct{} // holds an element when the leader is to hear something now
}

// reader waits for an index that was committed after it came.
type reader struct {
	seq   uint64 // of the heartbeat whose answer will do; 0 if it was not sent
	index chan uint64
}

func newSession(clock *clock, heartbeat func() heartbeat) *session {
	return &session{heartbeat: heartbeat, clock: clock, sent: map[uint64]time.Duration{}, wake: make(chan struct{}, 1)}
}

// leaseUntil returns the end of the lease.
func (s *session) leaseUntil() time.Time { return s.clock.time(time.Duration(s.until.Load())) }

// caughtUp is a lease that counts when the machine has index: before, it may lack the fence of
// this very process.
type caughtUp struct {
	index uint64
	until int64
}

// leased tells whether no other process can have taken over what this one has, as far as its machine
// knows, which has applied an index.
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

// catchUp has a lease count if the machine has what it takes. REQUIRES mu.
func (s *session) catchUp(applied uint64) {
	if s.later.index <= applied {
		s.sure.Store(max(s.sure.Load(), s.later.until))
	}
}

// readIndex returns an index that covers everything that was committed before the call.
func (s *session) readIndex(ctx context.Context) (uint64, error) {
	r := &reader{index: make(chan uint64, 1)}
	s.mu.Lock()
	s.readers = append(s.readers, r)
	s.mu.Unlock()
	s.hasNews()
	select {
	case index := <-r.index:
		return index, nil
	case <-ctx.Done():
		s.mu.Lock()
		defer s.mu.Unlock()
		s.readers = slices.DeleteFunc(s.readers, func(other *reader) bool { return other == r })
		return 0, ErrNoLeader
	}
}

// hasNews has the leader hear of this process now.
func (s *session) hasNews() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// want notes that somebody here waits until all have index, unless they do.
func (s *session) want(index uint64) (waits bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wanted = max(s.wanted, index)
	return index > s.all
}

// awaitAll returns when all have index.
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

// allHave notes what all have.
func (s *session) allHave(index uint64) {
	s.mu.Lock()
	rose := index > s.all
	s.all = max(s.all, index)
	s.mu.Unlock()
	if rose {
		s.spread.ring()
	}
}

// next returns the next heartbeat, which is sent now. Its contents are read after its readers have
// come, because a reader may be there to have the leader know of them.
func (s *session) next() heartbeat {
	seq, wanted, urgent := s.begin()
	b := s.heartbeat()
	b.Seq, b.Wanted, b.Urgent = seq, wanted, urgent
	return b
}

// begin gives out the number of a heartbeat, for which all readers wait that are there.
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

// answered takes the leader's answer.
func (s *session) answered(a answer) {
	s.allHave(a.All)
	applied := s.heartbeat().Applied
	s.mu.Lock()
	defer s.mu.Unlock()
	if sent, ok := s.sent[a.Seq]; ok {
		s.until.Store(max(s.until.Load(), int64(sent+leaseTime)))
		s.catchUp(applied)
		s.later = caughtUp{cmp.Or(a.Changed, a.Index), s.until.Load()}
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
		r.index <- a.Index
		return true
	})
}

// broken forgets the heartbeats that nobody will answer any more.
func (s *session) broken() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.sent)
	for _, r := range s.readers {
		r.seq = 0
	}
}

// run keeps a session with the leader at the other end of conn, until that or ctx ends.
func (s *session) run(ctx context.Context, conn net.Conn) {
	defer s.broken()
	answers := make(chan answer)
	go func() {
		defer close(answers)
		for d := json.NewDecoder(conn); ; {
			var a answer
			if d.Decode(&a) != nil {
				return
			}
			answers <- a
		}
	}()
	defer func() {
		conn.Close()
		for range answers { // until the reader has ended
		}
	}()
	out := json.NewEncoder(conn)
	last := s.clock.now() // when an answer came
	for {
		conn.SetWriteDeadline(time.Now().Add(leaseTime))
		if out.Encode(s.next()) != nil || s.clock.now()-last > leaseTime {
			return
		}
		for pause := time.After(heartbeatInterval); pause != nil; {
			select {
			case a, ok := <-answers:
				if !ok {
					return
				}
				last = s.clock.now()
				s.answered(a)
			case <-s.wake:
				pause = nil
			case <-pause:
				pause = nil
			case <-ctx.Done():
				return
			}
		}
	}
}

// keepSession tells the leader that this process is there.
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
		led, stop := n.whileLeads(leader)
		ctx, cancel := context.WithTimeout(led, dialTime)
		conn, err := n.dial(ctx, leader, serviceSession)
		cancel()
		n.hurry(errors.Is(err, syscall.ECONNREFUSED))
		if err == nil {
			n.session.run(led, conn)
		}
		stop()
		n.pause(retryPause)
	}
}

// serveSession hears another member out, if this node leads.
func (n *Node) serveSession(peer Peer, conn net.Conn) {
	if o := n.leadershipNow(); o != nil {
		o.serve(peer, conn)
	}
}
