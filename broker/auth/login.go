package auth

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"

	"amqpd/amqp"
)

// Reasons for refusing a login. The client gets RefusalText for all of them, and the reason is only
// logged (amqp-behaviour §1.3).
var (
	// ErrRefused means that the user does not exist or the password is wrong.
	ErrRefused = errors.New("invalid credentials")
	// ErrLoopbackOnly means that the user may log in only from this machine.
	ErrLoopbackOnly = errors.New("user can only connect via localhost")
	// ErrNameless means that the client's certificate lacks the name that is configured for logins.
	ErrNameless = errors.New("the certificate has no name of the type that ssl-cert-login-from selects")
	// ErrThrottled means that the password was not checked, because too many different wrong passwords
	// came from this address.
	ErrThrottled = errors.New("too many failed logins from this address")
)

// LoginError reports a refused login.
type LoginError struct {
	User string // the name that the client sent; the user need not exist
	Err  error  // ErrRefused, ErrLoopbackOnly, ErrNameless, ErrThrottled, or what backends said
}

// Error returns the user name, truncated to 255 bytes, and the reason.
func (e *LoginError) Error() string {
	return fmt.Sprintf("user '%s': %v", amqp.Cut(e.User, amqp.MaxShortString), e.Err)
}

// Unwrap returns the reason.
func (e *LoginError) Unwrap() error { return e.Err }

// RefusalText returns the text of the 403 for a refused login.
func RefusalText(mechanism string) string {
	return "Login was refused using authentication mechanism " + mechanism +
		". For details see the broker logfile."
}

// Attempt is a client's login request and its origin.
type Attempt struct {
	Mechanism string // as chosen by the client
	Response  []byte // from start-ok; not retained after the call
	// Certified means that the peer presented a verified TLS certificate. External is the name in that
	// certificate (see CertificateName), or "" if it has none.
	Certified bool
	External  string
	// Peer is the client's address. Nil means an in-process client, which counts as loopback.
	Peer net.IP
}

// local reports whether the peer is on this machine. Only its source address matters, not the host
// name that it dialled.
func local(peer net.IP) bool { return peer == nil || peer.IsLoopback() }

// Options configures an Authenticator.
type Options struct {
	// LoopbackUsers lists the users that may log in only from loopback. Nil means just "guest"; an
	// empty list restricts no user.
	LoopbackUsers []string
}

// Authenticator checks logins. It caches correct passwords under a per-process key, so that PBKDF2
// runs once per user and not once per connection. It also caches wrong passwords, so a client that
// repeats one costs nothing and does not count as guessing. Password guessing is throttled. All caches
// are bounded. An Authenticator is safe for concurrent use.
type Authenticator struct {
	directory Directory
	loopback  atomic.Pointer[[]string]
	right     *knownLogins
	wrong     *knownLogins
	throttle  *throttle
	slots     chan struct{} // semaphore that limits concurrent hash computations
	hashed    atomic.Int64  // number of hashes computed, for tests
}

// NewAuthenticator returns an Authenticator for the users in directory.
func NewAuthenticator(directory Directory, options Options) *Authenticator {
	a := &Authenticator{
		directory: directory,
		right:     newKnownLogins(),
		wrong:     newKnownLogins(),
		throttle:  newThrottle(),
		slots:     make(chan struct{}, hashSlots()),
	}
	a.SetLoopbackUsers(options.LoopbackUsers)
	return a
}

// SetLoopbackUsers changes Options.LoopbackUsers.
func (a *Authenticator) SetLoopbackUsers(names []string) {
	if names == nil {
		names = []string{"guest"}
	}
	names = slices.Clone(names)
	a.loopback.Store(&names)
}

// Login checks a login attempt. The error is a *LoginError, or wraps ErrMechanism or ErrMalformed.
func (a *Authenticator) Login(attempt Attempt) (User, error) {
	claim, err := parseResponse(attempt)
	if err != nil {
		return User{}, err
	}
	return a.decide(claim, attempt.Peer)
}

// LoginPassword checks a user name and password, for HTTP logins. The error is a *LoginError.
func (a *Authenticator) LoginPassword(name, password string, peer net.IP) (User, error) {
	return a.decide(Credentials{User: name, Password: password}, peer)
}

func (a *Authenticator) decide(claim Credentials, peer net.IP) (User, error) {
	if claim.Proven && claim.User == "" {
		return User{}, &LoginError{"", ErrNameless}
	}
	user, found := a.directory.User(claim.User)
	if !claim.Proven {
		user.Name = claim.User // so that an unknown user is cached and throttled by name too
		if err := a.proveByPassword(user, found, claim.Password, peer); err != nil {
			return User{}, &LoginError{claim.User, err}
		}
	}
	if !found {
		return User{}, &LoginError{claim.User, ErrRefused}
	}
	if !local(peer) && slices.Contains(*a.loopback.Load(), user.Name) {
		return User{}, &LoginError{claim.User, ErrLoopbackOnly}
	}
	return user, nil
}

// proveByPassword checks a password, waiting for its turn if the peer's address is throttled.
func (a *Authenticator) proveByPassword(user User, found bool, password string, peer net.IP) error {
	right, checked := a.check(user, found, password, peer, false)
	if !checked && !a.throttle.blocked(peer, user.Name) {
		leave, ok := a.throttle.waitTurn(peer)
		if !ok {
			return ErrThrottled
		}
		defer leave()
		right, checked = a.check(user, found, password, peer, true)
	}
	switch {
	case right:
		return nil
	case checked:
		return ErrRefused
	}
	return ErrThrottled
}

// check reports whether a password is right, and whether it could be checked. An uncached password is
// not checked while the user is blocked for this address, nor while the address is throttled unless
// turn is set.
func (a *Authenticator) check(user User, found bool, password string, peer net.IP, turn bool) (right, checked bool) {
	if right, known := a.known(user, password); known {
		return right, true
	}
	// Limit concurrent hashing. If 2,000 connections of one user reconnect together, the first fills
	// the cache, and the others find the result once they get a slot.
	a.slots <- struct{}{}
	defer func() { <-a.slots }()
	if right, known := a.known(user, password); known {
		return right, true
	}
	if a.throttle.blocked(peer, user.Name) || !turn && a.throttle.guessing(peer) {
		return false, false
	}
	if !a.verify(user, found, password) {
		a.wrong.add(user, password)
		a.throttle.failed(peer, user.Name)
		return false, true
	}
	a.right.add(user, password)
	a.throttle.succeeded(peer, user.Name)
	return true, true
}

// known returns the cached result for a password, if there is one.
func (a *Authenticator) known(user User, password string) (right, known bool) {
	if a.right.has(user, password) {
		return true, true
	}
	return false, a.wrong.has(user, password)
}

// verify hashes a password and compares it with the user's.
func (a *Authenticator) verify(user User, found bool, password string) bool {
	a.hashed.Add(1)
	if !found {
		// Do the same work as for an existing user, so that timing does not reveal which names exist.
		VerifyPassword(dummyUser(), password)
		return false
	}
	return VerifyPassword(user, password)
}
