package mgmt

import (
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"amqpd/internal/auth"
	"amqpd/internal/broker"
	"amqpd/internal/plumbing/steady"
)

// Programs send a user name and password with each request. The console should not keep a password
// where scripts can read it, so it uses a session:
//
//	POST /api/login      username=…&password=…  ─►  200, Set-Cookie: auth=TOKEN
//	GET  /api/…          Cookie: auth=TOKEN     ─►  as that user
//	DELETE /api/login    Cookie: auth=TOKEN     ─►  204, the session ends
//
// The token is random and valid on every node of the cluster. Nodes store only its hash. The cookie is
// HttpOnly and SameSite=Strict. It is Secure over TLS, including TLS that a proxy terminates. SameSite
// ignores ports, so a request with a cookie is accepted only if the browser says that it is
// same-origin (Sec-Fetch-Site, Origin). A write also needs the X-Requested-With header, which another
// origin cannot send without a preflight.
//
// A session ends after sessionIdle without use, at the age of sessionLife, and immediately when the
// user is deleted or the password changes. Tags and permissions are looked up on each request. For a
// user from a login backend, see http_outside.go.

const sessionCookie = "auth"

// shownUserHeader names, percent-encoded, the user whom a page shows as logged in. All tabs of a browser share the cookie, so
// after a login in another tab the page would otherwise act as somebody else.
const shownUserHeader = "X-Amqpd-Shown-User"

// cookieNames returns the names of the session cookie, the preferred one last. A browser sends a cookie to all ports of a
// host, so a login to a second broker on that host replaces the cookie auth. Each port therefore has a cookie of its own too.
func (c *call) cookieNames() []string {
	_, port, err := net.SplitHostPort(c.r.Host)
	if err != nil {
		port = "default"
	}
	return []string{sessionCookie, sessionCookie + "-" + port}
}

// cookie returns the request's session cookie.
func (c *call) cookie() (*http.Cookie, error) {
	for _, name := range slices.Backward(c.cookieNames()) {
		if cookie, err := c.r.Cookie(name); err == nil {
			return cookie, nil
		}
	}
	return nil, http.ErrNoCookie
}

// showsOther reports whether the page that sends the request shows another user than this one.
func (c *call) showsOther(user string) bool {
	shown, err := url.PathUnescape(c.r.Header.Get(shownUserHeader))
	return err != nil || (shown != "" && shown != user)
}

// watchUsers ends the sessions of users who are deleted or get another password, until stop is called.
func (s *Server) watchUsers() (stop func()) {
	return s.broker.Watch(func(e broker.Event) {
		if e.Kind == "user" {
			s.sessions.endOutdated(e.Name, s.broker.Definitions()) // Definitions takes no lock
		}
	})
}

// resume authenticates the call by its cookie, if the session is valid and the request is same-origin.
func (c *call) resume() bool {
	cookie, err := c.cookie()
	if err != nil || !c.ownOrigin() {
		return false
	}
	id := sessionOf(cookie.Value)
	u, found := c.s.useSession(c.r.Context(), id)
	c.session = &id
	if sealed, login := c.s.sessions.secrets(id, steady.Now()); found && sealed != nil {
		u, found = c.resumeOutside(cookie.Value, sealed, login)
	}
	if !found || c.s.restrictions.NoPasswords && !u.Outside.ByToken() { // another node may have taken a password
		c.session = nil
		return false
	}
	if c.showsOther(u.Name) {
		c.session = nil
		return false
	}
	c.become(u)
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
	if c.r.Header.Get("Sec-Fetch-Site") == "cross-site" {
		return unauthorised("Access refused.")
	}
	if !sameHost(c.r.Header.Get("Origin"), c.r.Host) {
		return unauthorised("The request's Origin differs from its Host. A proxy must forward the Host header: see amqpd help run/load-balancer#the-console-behind-a-proxy")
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
	c.beginSession()
	return c.respond(http.StatusOK, func(e *encoder) { e.Value(str("ok"), nil) })
}

// beginSession starts a session for the caller, and sets its cookie.
func (c *call) beginSession() {
	token := c.s.sessions.begin(c.user, c.presented, steady.Now())
	c.s.shareSession(sessionOf(token))
	c.setCookie(token, 0)
	c.audited("login", "", c.user.Name, "session")
}

// deleteLogin handles DELETE /api/login. It does nothing without a session, and rejects requests from
// other origins.
func deleteLogin(c *call) error {
	if _, err := c.cookie(); err != nil {
		return c.noContent()
	}
	if !c.ownOrigin() {
		return unauthorised("Access refused.")
	}
	if c.resume() {
		c.audited("logout", "", c.user.Name, "session")
		c.s.sessions.end(*c.session)
		c.s.hub.wake() // ends the session's streams
		c.s.shareSession(*c.session)
	}
	c.setCookie("", -1)
	return c.noContent()
}

// setCookie sets the session cookie. A negative age deletes it.
func (c *call) setCookie(token string, age int) {
	for _, name := range c.cookieNames() {
		http.SetCookie(c.w, &http.Cookie{
			Name: name, Value: token, Path: "/", MaxAge: age,
			HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: c.secure(),
		})
	}
}

// secure reports whether the browser uses TLS.
func (c *call) secure() bool {
	return c.r.TLS != nil || strings.EqualFold(c.r.Header.Get("X-Forwarded-Proto"), "https")
}
