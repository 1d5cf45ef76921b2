package mgmt

import (
	"context"
	"errors"
	"net/url"
	"sync"
	"time"

	"amqpd/internal/auth"
	"amqpd/internal/plumbing/steady"
)

// A session from a login at an identity provider outlasts its access token: the first request that finds the
// token at its end gets a new one with the refresh token. Many providers accept a refresh token only once, so a
// node renews a session for one request at a time, and compares it with the other nodes before and after.

// renewAhead is how long before its end a token is renewed, so that it does not expire during a request.
const renewAhead = 2 * time.Second

// renewer is a SignOn.Provider that has refresh tokens.
type renewer interface {
	RedeemRenewable(ctx context.Context, callback, code, verifier string) (token, refresh string, err error)
	Renew(ctx context.Context, callback, refresh string) (token, next string, err error)
}

// renewal is what it takes to replace an access token.
type renewal struct {
	Refresh          string // "" if it cannot be replaced
	Choice, Callback string // of the login
	User             string // whom the next token must name too
	Expires          time.Time
}

// note records the login that the access token has given.
func (r *renewal) note(u auth.User) {
	if u.Outside != nil {
		r.User, r.Expires = u.Name, u.Outside.Expires()
	}
}

func (r *renewal) due() bool {
	return r.Refresh != "" && !r.Expires.IsZero() && time.Until(r.Expires) < renewAhead
}

var errNoSuchSignOn = errors.New("this node has no such login at an identity provider")

// redeem exchanges the code that the browser has brought. begun is the content of signOnCookie.
func (c *call) redeem(begun url.Values) (given credentials, err error) {
	given = credentials{Bearer: true, Renewal: renewal{Choice: begun.Get("choice"), Callback: begun.Get("callback")}}
	r, code, verifier := &given.Renewal, c.query("code"), begun.Get("verifier")
	signOn := c.s.signOn.choice(r.Choice)
	if signOn == nil {
		return given, errNoSuchSignOn
	}
	if p, renews := signOn.Provider.(renewer); renews {
		given.Password, r.Refresh, err = p.RedeemRenewable(c.r.Context(), r.Callback, code, verifier)
	} else {
		given.Password, err = signOn.Provider.Redeem(c.r.Context(), r.Callback, code, verifier)
	}
	return given, err
}

// renew returns the credentials of the call's session, with a new access token if there is one to be had.
func (c *call) renew(token string) credentials {
	id := *c.session
	latest := func() credentials {
		c.s.shareSession(id)
		sealed, _ := c.s.sessions.secrets(id, steady.Now())
		given, _ := unseal(token, sealed) // empty credentials are refused
		return given
	}
	turn := c.s.sessions.renewing(id)
	turn.Lock()
	defer turn.Unlock()
	given := latest()
	if !given.Renewal.due() {
		return given
	}
	if err := c.refresh(&given); err != nil {
		c.s.log.Warn("could not renew a token at the identity provider", "user", given.Renewal.User, "error", err)
	} else {
		c.s.sessions.reseal(id, given.seal(token))
	}
	return latest() // after a failure, another node may have been first
}

// refresh replaces the tokens in given.
func (c *call) refresh(given *credentials) (err error) {
	r := &given.Renewal
	var p renewer
	if signOn := c.s.signOn.choice(r.Choice); signOn != nil {
		p, _ = signOn.Provider.(renewer)
	}
	if p == nil {
		return errNoSuchSignOn
	}
	// The answer has the only valid refresh token, so it is awaited even if the browser has gone.
	if given.Password, r.Refresh, err = p.Renew(context.WithoutCancel(c.r.Context()), r.Callback, r.Refresh); err != nil {
		return err
	}
	u, err := c.present(*given)
	if err != nil {
		return err
	}
	if u.Name != r.User {
		return errors.New("the new token is for another user")
	}
	r.note(u)
	return nil
}

// renewing returns the lock that is held while a session is renewed.
func (s *sessions) renewing(id sessionID) *sync.Mutex {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one := s.byID[id]; one != nil {
		return &one.renewing
	}
	return new(sync.Mutex)
}

// reseal replaces a session's credentials.
func (s *sessions) reseal(id sessionID, sealed []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one := s.byID[id]; one != nil {
		one.sealed, one.login = sealed, nil
		one.renewals++
	}
}
