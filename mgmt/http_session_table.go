package mgmt

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"

	"amqpd/internal/auth"
	"amqpd/internal/cluster/meta"
)

const (
	sessionIdle = time.Hour
	sessionLife = 24 * time.Hour

	// At these limits the least recently used session is dropped. The per-user limit keeps one user from
	// evicting the sessions of others until maxSessions is reached.
	maxUserSessions = 64
	maxSessions     = 4096
)

// sessions holds the cookie logins that this node knows of.
type sessions struct {
	life time.Duration // maximum session age; 0 means sessionLife

	mu   sync.Mutex
	byID map[sessionID]*session // guarded by mu
}

// sessionID is the hash of a session's token.
type sessionID [sha256.Size]byte

func sessionOf(token string) sessionID { return sha256.Sum256([]byte(token)) }

// session is one cookie login. Its fields are guarded by sessions.mu.
type session struct {
	user   string
	proof  [sha256.Size]byte // fingerprint of the password hash at login; zero if sealed is set, which matches no user
	sealed []byte            // the credentials of a user from a login backend; see sealer
	ends   time.Time         // wall clock, because the monotonic clock stops during suspend
	used   time.Time
	ended  bool      // it stays listed, so that a node that missed the logout cannot bring it back
	shared time.Time // when it was last compared with the other nodes

	login   []byte    // sealed: what the backends last said of the credentials on this node; nil if they must be asked
	checked time.Time // when that was

	renewals int        // how often sealed was replaced
	renewing sync.Mutex // taken before sessions.mu; see call.renew
}

// expired reports whether the session has timed out.
func (s *session) expired(now time.Time) bool {
	return now.Round(0).Sub(s.used) > sessionIdle || now.After(s.ends)
}

// dropsBefore reports whether s should make room before other, which may be nil.
func (s *session) dropsBefore(other *session) bool {
	switch {
	case other == nil:
		return true
	case s.ended != other.ended:
		return s.ended
	}
	return s.used.Before(other.used)
}

// owner returns the session's user, unless that user was deleted or has another password.
func (s *session) owner(view *meta.View) (*meta.User, bool) {
	u, exists := view.User(s.user)
	return u, exists && proofOf(u.PasswordHash, u.HashingAlgorithm) == s.proof
}

// proofOf returns a fingerprint that changes when the user's password does.
func proofOf(hash, algorithm string) [sha256.Size]byte {
	return sha256.Sum256([]byte(algorithm + "\x00" + hash))
}

// begin starts a session and returns its token.
func (s *sessions) begin(u auth.User, given credentials, now time.Time) (token string) {
	token = rand.Text() + rand.Text()
	one := &session{user: u.Name, ends: now.Round(0).Add(cmp.Or(s.life, sessionLife)), used: now}
	if u.Outside != nil {
		one.sealed, one.login, one.checked = given.seal(token), sealLogin(token, u.Outside), now
	} else {
		one.proof = proofOf(u.PasswordHash, u.HashingAlgorithm)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.add(sessionOf(token), one, now)
	return token
}

func sealLogin(token string, o *auth.Outside) []byte {
	return sealer(token).Seal(nil, nil, o.Export(), nil)
}

// secrets returns the sealed credentials of a session whose user is from a login backend, and otherwise nil.
// login is nil if the caller has to present them again.
func (s *sessions) secrets(id sessionID, now time.Time) (sealed, login []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.byID[id]
	if one == nil {
		return nil, nil
	}
	if now.Sub(one.checked) >= auth.Remembered {
		return one.sealed, nil
	}
	return one.sealed, one.login
}

// keepLogin notes what the backends have said of a session's credentials.
func (s *sessions) keepLogin(token string, o *auth.Outside, now time.Time) {
	login := sealLogin(token, o)
	s.mu.Lock()
	defer s.mu.Unlock()
	if one := s.byID[sessionOf(token)]; one != nil {
		one.login, one.checked = login, now
	}
}

// add lists a session, after removing those that have expired and making room. The caller holds mu.
func (s *sessions) add(id sessionID, added *session, now time.Time) {
	if s.byID == nil {
		s.byID = map[sessionID]*session{}
	}
	var oldest, own sessionID
	owned := 0
	for id, one := range s.byID {
		if one.expired(now) {
			delete(s.byID, id)
			continue
		}
		if one.dropsBefore(s.byID[oldest]) {
			oldest = id
		}
		if one.user == added.user {
			owned++
			if one.dropsBefore(s.byID[own]) {
				own = id
			}
		}
	}
	switch {
	case owned >= maxUserSessions:
		delete(s.byID, own)
	case len(s.byID) >= maxSessions:
		delete(s.byID, oldest)
	}
	s.byID[id] = added
}

// end ends a session.
func (s *sessions) end(id sessionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one := s.byID[id]; one != nil {
		one.ended = true
	}
}

// endOutdated ends the sessions of a user who was deleted or has another password. They then stay ended
// even if an import of definitions restores the old password.
func (s *sessions) endOutdated(user string, view *meta.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.byID {
		if one.user != user {
			continue
		}
		if one.sealed != nil { // the chain may check the internal password
			one.login = nil
		} else if _, current := one.owner(view); !current {
			one.ended = true
		}
	}
}

// use returns the current definition of a valid session's user, and restarts the session's idle time.
// For a session with sealed credentials the user is empty.
func (s *sessions) use(id sessionID, view *meta.View, now time.Time) (auth.User, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.byID[id]
	if one == nil || one.ended || one.expired(now) {
		return auth.User{}, false
	}
	if one.sealed != nil {
		one.used = now
		return auth.User{}, true
	}
	u, current := one.owner(view)
	if !current {
		return auth.User{}, false
	}
	one.used = now
	return auth.User{Name: u.Name, PasswordHash: u.PasswordHash, HashingAlgorithm: u.HashingAlgorithm, Tags: u.Tags}, true
}
