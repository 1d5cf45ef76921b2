package mgmt

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"amqpd/internal/auth"
	"amqpd/internal/plumbing/reach"
	"amqpd/internal/plumbing/steady"
)

// A user from a login backend is not in the definitions. A proxied request carries the login in a header.
// A session keeps the credentials, and each node that serves it presents them to the backends again once a
// minute, so that it ends when the user is disabled there.

// credentials are what a caller logs in with.
type credentials struct {
	User, Password string
	Bearer         bool    // Password is a token
	Renewal        renewal // of that token
}

// present logs in with credentials, and notes them for a session.
func (c *call) present(given credentials) (auth.User, error) {
	c.presented = given
	r := auth.Request{Peer: c.peer(), Bearer: given.Bearer, Present: presence(c.r.Context())}
	r.User, r.Password = given.User, given.Password
	if c.operator() != nil { // rabbitmqctl authenticate_user
		return c.s.broker.LoginAsClient(r)
	}
	r.Behind = reach.OfHeaders(c.r)
	if c.has("vhost") && c.session == nil { // a session's login is for all virtual hosts
		r.Vhost = c.path("vhost")
	}
	return c.s.broker.LoginOverHTTP(r)
}

// sealer returns the cipher for the secrets of a session. Nodes keep only the hash of the session's token,
// so they can read them only while they serve a request that has the cookie.
func sealer(token string) cipher.AEAD {
	key := sha256.Sum256([]byte("login\x00" + token))
	block, _ := aes.NewCipher(key[:]) // the size is valid
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

// seal encrypts credentials for the session with a token.
func (given credentials) seal(token string) []byte {
	var b bytes.Buffer
	_ = gob.NewEncoder(&b).Encode(given) // texts always encode
	return sealer(token).Seal(nil, nil, b.Bytes(), nil)
}

// unseal is the reverse of seal.
func unseal(token string, sealed []byte) (given credentials, ok bool) {
	text, err := sealer(token).Open(nil, nil, sealed, nil)
	ok = err == nil && gob.NewDecoder(bytes.NewReader(text)).Decode(&given) == nil
	return given, ok
}

// resumeOutside returns the user of the call's session, which has sealed credentials. It ends the session
// if the backends do not accept them any more.
func (c *call) resumeOutside(token string, sealed, login []byte) (auth.User, bool) {
	given, ok := unseal(token, sealed)
	if ok && given.Renewal.due() {
		given, login = c.renew(token), nil
	}
	if exported, err := sealer(token).Open(nil, nil, login, nil); err == nil {
		return c.s.broker.ResumeLogin(exported)
	}
	if !ok {
		return auth.User{}, false
	}
	u, err := c.present(given)
	if errors.Is(err, auth.ErrBusy) {
		return auth.User{}, false
	}
	if err != nil || u.Outside == nil {
		c.s.sessions.end(*c.session)
		return auth.User{}, false
	}
	c.s.sessions.keepLogin(token, u.Outside, steady.Now())
	return u, true
}

// bearer returns the token in the Authorization header.
func (c *call) bearer() (token string, given bool) {
	scheme, token, _ := strings.Cut(c.r.Header.Get("Authorization"), " ")
	return strings.TrimSpace(token), strings.EqualFold(scheme, "Bearer")
}

// viewer is the user for whom a live topic is computed, if that user is from a login backend.
type viewer struct {
	user auth.User
	peer net.IP
}

// enterable returns the virtual hosts that the viewer may use. It may wait for the backend. v may be nil.
func (s *Server) enterable(v *viewer) map[string]bool {
	if v == nil {
		return nil
	}
	may := map[string]bool{}
	for vhost := range s.broker.Definitions().Vhosts() {
		may[vhost.Name] = s.broker.AuthorizeVhost(v.user, vhost.Name, v.peer) == nil
	}
	return may
}

// The console logs in at an identity provider by authorization code with PKCE. The node redeems the code,
// so no script sees a token, and the result is a session like any other:
//
//	GET /api/login/oauth ─► provider's page ─► GET signOnCallback?code=… ─► /?sso=done, with the cookie

// SignOn configures the console's login at an identity provider.
type SignOn struct {
	Provider interface {
		// LoginURL returns the provider's login page, which sends the browser on to callback.
		LoginURL(ctx context.Context, callback, state, verifier string) (string, error)
		// Redeem exchanges a code for an access token.
		Redeem(ctx context.Context, callback, code, verifier string) (token string, err error)
	}
	ClientID  string
	Passwords bool // the console also offers its form for a password

	Label string  // tells this login from the others; may be ""
	Next  *SignOn // the login for a further resource server, or nil
}

// choice returns the login with the given index in the list that begins with s, or nil. "" is the first.
func (s *SignOn) choice(index string) *SignOn {
	n, _ := strconv.Atoi(index)
	for ; s != nil && n > 0; n-- {
		s = s.Next
	}
	return s
}

const (
	// signOnCallback is RabbitMQ's path, so that a client that is registered for it keeps working.
	signOnCallback = "/js/oidc-oauth/login-callback.html"
	// signOnCookie holds the state, the verifier and the callback while the browser is at the provider.
	signOnCookie = "sso"
	signOnTime   = 600 // seconds
)

// beginSignOn handles GET /api/login/oauth.
func beginSignOn(c *call) error {
	signOn := c.s.signOn.choice(c.query("choice"))
	if signOn == nil {
		return notFound()
	}
	// Behind a proxy only the browser knows the console's address. The provider checks it against its list.
	console, err := url.Parse(c.query("console"))
	if err != nil || console.Host == "" || console.Scheme != "http" && console.Scheme != "https" {
		return badRequest("console is not the URL of the console")
	}
	if site := c.r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
		return unauthorised("Access refused.")
	}
	callback, state, verifier := console.JoinPath(signOnCallback).String(), rand.Text(), rand.Text()+rand.Text()
	page, err := signOn.Provider.LoginURL(c.r.Context(), callback, state, verifier)
	if err != nil {
		c.s.log.Warn("could not begin a login at the identity provider", "error", err)
		return c.backToConsole("unreachable")
	}
	c.setSignOnCookie(url.Values{"state": {state}, "verifier": {verifier}, "callback": {callback}, "choice": {c.query("choice")}}.Encode(), signOnTime)
	c.w.Header().Set("Location", page)
	c.w.WriteHeader(http.StatusSeeOther)
	return nil
}

// finishSignOn handles the browser's return from the provider, and returns the outcome for the console.
func (c *call) finishSignOn() string {
	cookie, err := c.r.Cookie(signOnCookie)
	if err != nil {
		return "expired"
	}
	begun, _ := url.ParseQuery(cookie.Value)
	if state := begun.Get("state"); state == "" || state != c.query("state") {
		return "expired"
	}
	c.setSignOnCookie("", -1)
	if c.query("code") == "" {
		c.s.log.Info("the identity provider refused a login", "error", fmt.Sprintf("%.64s (%.300s)", c.query("error"), c.query("error_description")))
		return "refused"
	}
	given, err := c.redeem(begun)
	if err != nil {
		c.s.log.Warn("could not get a token from the identity provider", "error", err)
		return "unreachable"
	}
	user, err := c.present(given)
	if err != nil {
		c.s.broker.AuditRefusedLogin(c.actor(), "", err)
		return "refused"
	}
	if c.become(user); !c.tags.Has(auth.Management) {
		return "untagged"
	}
	c.presented.Renewal.note(user)
	c.beginSession()
	return "done"
}

// backToConsole redirects to the console. Both callers are two levels below it, whatever the prefix is.
func (c *call) backToConsole(outcome string) error {
	c.w.Header().Set("Location", "../../?sso="+outcome)
	c.w.WriteHeader(http.StatusSeeOther)
	return nil
}

// setSignOnCookie sets a cookie that the browser also sends when it comes back from another site.
func (c *call) setSignOnCookie(value string, age int) {
	http.SetCookie(c.w, &http.Cookie{
		Name: signOnCookie, Value: value, Path: "/", MaxAge: age, HttpOnly: true, SameSite: http.SameSiteLaxMode, Secure: c.secure(),
	})
}
