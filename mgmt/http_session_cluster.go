package mgmt

import (
	"context"
	"crypto/sha256"
	"encoding/gob"
	"net"
	"sync"
	"time"

	"amqpd/internal/auth"
	"amqpd/internal/cluster"
	"amqpd/internal/plumbing/steady"
)

// Every node keeps every session in memory. Two nodes compare a session by sending each other what they
// know of it; an end wins, and so do the later use and token. A node compares a session with all others
//
//   - at login and logout, before it responds, so that the session outlives the node;
//   - when it does not know the session, for example after a restart;
//   - when the session is used, at most every shareEvery, which spreads the time of its last use and
//     repairs a logout that this node missed.
//
// Sessions are not in the Raft log, because an operator needs the console most when the cluster has no
// majority.

const (
	// serviceSessions is the cluster service that compares a session.
	serviceSessions = "sessions"

	shareEvery = 10 * time.Second
	// shareTimeout limits how long a request waits for the other nodes, apart from round trips.
	shareTimeout = time.Second
	// shareRoundTrips is the number of round trips that a comparison takes on a new connection.
	shareRoundTrips = 5
	// maxLookups limits the concurrent searches for unknown sessions, which need no login.
	maxLookups = 8
)

// sessionState is what one node tells another of a session. It has durations instead of times, so the
// nodes' clocks need not agree. Fields may be added but not renamed.
type sessionState struct {
	ID         sessionID
	Known      bool // otherwise only ID is set
	User       string
	Proof      [sha256.Size]byte
	Left, Idle time.Duration
	Ended      bool
	Sealed     []byte
	Renewals   int
}

// state returns what this node knows of a session.
func (s *sessions) state(id sessionID, now time.Time) sessionState {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.byID[id]
	if one == nil || one.expired(now) {
		return sessionState{ID: id}
	}
	return sessionState{id, true, one.user, one.proof, one.ends.Sub(now), now.Round(0).Sub(one.used), one.ended, one.sealed, one.renewals}
}

// merge adds what another node knows of a session.
func (s *sessions) merge(other *sessionState, now time.Time) {
	if !other.Known {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.byID[other.ID]
	if one == nil {
		one = &session{user: other.User, proof: other.Proof, ends: now.Round(0).Add(other.Left), shared: now}
		s.add(other.ID, one, now)
	}
	if used := now.Add(-other.Idle); used.After(one.used) {
		one.used = used
	}
	if one.sealed == nil || other.Renewals > one.renewals {
		one.sealed, one.renewals, one.login = other.Sealed, other.Renewals, nil
	}
	one.ended = one.ended || other.Ended
}

// claimShare reports whether this node knows a session, and whether the caller is the one to compare it
// with the other nodes now.
func (s *sessions) claimShare(id sessionID, now time.Time) (known, due bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.byID[id]
	switch {
	case one == nil || one.expired(now): // it may have been in use on another node
		return false, true
	case one.ended || now.Sub(one.shared) < shareEvery:
		return true, false
	}
	one.shared = now
	return true, true
}

// useSession returns the user of a session that is valid in the cluster.
func (s *Server) useSession(ctx context.Context, id sessionID) (auth.User, bool) {
	switch known, due := s.sessions.claimShare(id, steady.Now()); {
	case !known:
		select {
		case s.lookups <- struct{}{}:
			s.shareSession(id)
			<-s.lookups
		case <-ctx.Done():
		}
	case due:
		s.sessions.use(id, s.broker.Definitions(), steady.Now()) // so that the other nodes learn of this use
		s.shareSession(id)
	}
	return s.sessions.use(id, s.broker.Definitions(), steady.Now())
}

// shareSession compares a session with every reachable node.
func (s *Server) shareSession(id sessionID) {
	c := s.broker.Cluster()
	if c == nil {
		return
	}
	var asking sync.WaitGroup
	for _, member := range c.Members() {
		if member.Present && !member.Self {
			asking.Go(func() {
				share := func() error { return s.shareWith(&member, id) }
				err := s.outages.Do(member.ID, share, func() bool {
					n, known := s.broker.Definitions().Node(member.ID)
					return !known || !n.Alive || share() == nil
				})
				if err != nil {
					s.log.Debug("could not share a session with another node", "node", member.Name, "error", err)
				}
			})
		}
	}
	asking.Wait()
}

// shareWith compares a session with one node.
func (s *Server) shareWith(member *cluster.Member, id sessionID) error {
	deadline := time.Now().Add(shareTimeout + shareRoundTrips*member.RoundTrip)
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	conn, err := s.broker.Cluster().Dial(ctx, member.ID, serviceSessions)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(deadline)
	if err := s.sendSession(conn, id); err != nil {
		return err
	}
	_, err = s.receiveSession(conn)
	return err
}

// serveSessions is the other side of shareWith.
func (s *Server) serveSessions(_ cluster.Peer, conn net.Conn) {
	_ = conn.SetDeadline(time.Now().Add(dialTimeout))
	if id, err := s.receiveSession(conn); err == nil {
		_ = s.sendSession(conn, id)
	}
}

func (s *Server) sendSession(conn net.Conn, id sessionID) error {
	return gob.NewEncoder(conn).Encode(s.sessions.state(id, steady.Now()))
}

func (s *Server) receiveSession(conn net.Conn) (sessionID, error) {
	var other sessionState
	if err := gob.NewDecoder(conn).Decode(&other); err != nil {
		return other.ID, err
	}
	s.sessions.merge(&other, steady.Now())
	if other.Ended {
		s.hub.wake() // ends the session's streams
	}
	return other.ID, nil
}
