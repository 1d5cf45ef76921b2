package mgmt

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"amqpd/broker/auth"
	"amqpd/cluster/meta"
)

// Programs send a user name and password with each request. The console should not keep a password
// where scripts can read it, so it uses a session:
//
//	POST /api/login      username=…&password=…  ─►  200, Set-Cookie: auth=TOKEN
//	GET  /api/…          Cookie: auth=TOKEN     ─►  as that user
//	DELETE /api/login    Cookie: auth=TOKEN     ─►  204, the session ends
//
// The token is random and valid only in this process, which stores only its hash. The cookie is
// HttpOnly and SameSite=Strict. It is Secure over TLS, including TLS that a proxy terminates. SameSite
// ignores ports, so a request with a cookie is accepted only if the browser says that it is
// same-origin (Sec-Fetch-Site, Origin). A write also needs the X-Requested-With header, which another
// origin cannot send without a preflight.
//
// A session ends after sessionIdle without use, at the age of sessionLife, and immediately when the
// user is deleted or the password changes. Tags and permissions are looked up on each request.

const (
	sessionCookie = "auth"
	sessionIdle   = time.Hour
	sessionLife   = 24 * time.Hour

	// At these limits the least recently used session ends. The per-user limit keeps one user from
	// evicting the sessions of others until maxSessions is reached.
	maxUserSessions = 64
	maxSessions     = 4096
)

// sessions holds the cookie logins.
type sessions struct {
	life time.Duration // maximum session age; 0 means sessionLife

	mu   sync.Mutex
	byID map[sessionID]*session // guarded by mu
}

// sessionID is the hash of a session's token.
type sessionID [sha256.Size]byte

func sessionOf(token string) sessionID { return sha256.Sum256([]byte(token)) }

// session is one cookie login.
type session struct {
	user  string
	proof [sha256.Size]byte // fingerprint of the password hash at login
	ends  time.Time         // wall clock, because the monotonic clock stops during suspend
	used  time.Time         // guarded by sessions.mu
}

// expired reports whether the session has timed out. The caller holds sessions.mu.
func (s *session) expired(now time.Time) bool {
	return now.Round(0).Sub(s.used) > sessionIdle || now.After(s.ends)
}

// proofOf returns a fingerprint that changes when the user's password does.
func proofOf(hash, algorithm string) [sha256.Size]byte {
	return sha256.Sum256([]byte(algorithm + "\x00" + hash))
}

// begin starts a session and returns its token.
func (s *sessions) begin(u auth.User, now time.Time) (token string) {
	token = rand.Text() + rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID == nil {
		s.byID = map[sessionID]*session{}
	}
	s.expire(u.Name, now)
	s.byID[sessionOf(token)] = &session{
		user: u.Name, proof: proofOf(u.PasswordHash, u.HashingAlgorithm), ends: now.Round(0).Add(cmp.Or(s.life, sessionLife)), used: now,
	}
	return token
}

// expire removes expired sessions and makes room for one more session of user. The caller holds mu.
func (s *sessions) expire(user string, now time.Time) {
	var oldest, own sessionID
	owned := 0
	older := func(than sessionID, one *session) bool {
		first := s.byID[than]
		return first == nil || one.used.Before(first.used)
	}
	for id, one := range s.byID {
		if one.expired(now) {
			delete(s.byID, id)
			continue
		}
		if older(oldest, one) {
			oldest = id
		}
		if one.user == user {
			owned++
			if older(own, one) {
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
}

// end ends the session of a token.
func (s *sessions) end(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, sessionOf(token))
}

// alive reports whether the session is valid, and counts as a use of it.
func (s *sessions) alive(id sessionID, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.byID[id]
	if one == nil || one.expired(now) {
		return false
	}
	one.used = now
	return true
}

// find returns the current definition of a session's user.
func (s *sessions) find(id sessionID, view *meta.View, now time.Time) (auth.User, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.byID[id]
	if one == nil {
		return auth.User{}, false
	}
	u, exists := view.User(one.user)
	if !exists || one.expired(now) || proofOf(u.PasswordHash, u.HashingAlgorithm) != one.proof {
		delete(s.byID, id)
		return auth.User{}, false
	}
	one.used = now
	return auth.User{Name: u.Name, PasswordHash: u.PasswordHash, HashingAlgorithm: u.HashingAlgorithm, Tags: u.Tags}, true
}

// resume authenticates the call by its cookie, if the session is valid and the request is same-origin.
func (c *call) resume() bool {
	cookie, err := c.r.Cookie(sessionCookie)
	if err != nil || !c.ownOrigin() {
		return false
	}
	id := sessionOf(cookie.Value)
	u, found := c.s.sessions.find(id, c.view(), time.Now())
	if !found {
		return false
	}
	c.session = &id
	c.user, c.tags = u, auth.ParseTags(u.Tags)
	return true
}

// ownOrigin reports whether a request with a cookie must have come from one of this server's pages.
func (c *call) ownOrigin() bool {
	h := c.r.Header
	reads := c.r.Method == http.MethodGet || c.r.Method == http.MethodHead
	if !reads && h.Get(scriptHeader) == "" {
		return false
	}
	if site := h.Get("Sec-Fetch-Site"); site != "" && site != "same-origin" && (site != "none" || !reads) {
		return false
	}
	return sameHost(h.Get("Origin"), c.r.Host)
}

// sameHost reports whether the Origin header is absent or names the requested host.
func sameHost(origin, host string) bool {
	if origin == "" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && u.Host != "" && u.Host == host
}

// postLogin handles POST /api/login.
func postLogin(c *call) error {
	if !sameHost(c.r.Header.Get("Origin"), c.r.Host) || c.r.Header.Get("Sec-Fetch-Site") == "cross-site" {
		return unauthorised("Access refused.")
	}
	text, err := c.readAll()
	if err != nil {
		return err
	}
	form, err := url.ParseQuery(string(text))
	if err != nil {
		return badRequest("not_form")
	}
	if err := c.login(form.Get("username"), form.Get("password")); err != nil {
		return err
	}
	if !c.tags.Has(auth.Management) {
		return unauthorised("Not management user")
	}
	c.setCookie(c.s.sessions.begin(c.user, time.Now()), 0)
	c.audited("login", "", c.user.Name, "session")
	return c.respond(http.StatusOK, func(e *encoder) { e.Value(str("ok"), nil) })
}

// deleteLogin handles DELETE /api/login. It does nothing without a session, and rejects requests from
// other origins.
func deleteLogin(c *call) error {
	cookie, err := c.r.Cookie(sessionCookie)
	if err != nil {
		return c.noContent()
	}
	if !c.ownOrigin() {
		return unauthorised("Access refused.")
	}
	if c.resume() {
		c.audited("logout", "", c.user.Name, "session")
	}
	c.s.sessions.end(cookie.Value)
	c.s.hub.wake() // ends the session's streams
	c.setCookie("", -1)
	return c.noContent()
}

// setCookie sets the session cookie. A negative age deletes it.
func (c *call) setCookie(token string, age int) {
	secure := c.r.TLS != nil || strings.EqualFold(c.r.Header.Get("X-Forwarded-Proto"), "https")
	http.SetCookie(c.w, &http.Cookie{
		Name: sessionCookie, Value: token, Path: "/", MaxAge: age,
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: secure,
	})
}
