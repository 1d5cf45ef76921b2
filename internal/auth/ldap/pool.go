package ldap

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
)

// Directory is an LDAP server.
type Directory interface {
	// Bind checks an account's password.
	Bind(ctx context.Context, as Account) error
	// Search returns the matching entries. The error may be ErrNoBase.
	Search(ctx context.Context, as Account, s Search) ([]Entry, error)
}

// ErrNoBase means that the base of a search does not exist, is on another server, or is hidden from the
// account. A directory does not tell these apart.
var ErrNoBase = errors.New("the base of the search was not found")

// bindLife is how long searches rely on a connection's bind. The searches of one question share a bind,
// and a disabled account is still noticed.
const bindLife = time.Second

// Search describes a search. The zero Scope is the base entry alone.
type Search struct {
	Base, Filter string
	Scope        int
	Attribute    string // whose values are wanted; "" for none
}

// Entry is one result of a Search.
type Entry struct {
	DN     string
	Values []string
}

// Pool is a Directory on the first of several servers that answers. Each request has a connection to
// itself, so a slow one delays no other. It is safe for concurrent use.
type Pool struct {
	Servers []string    // host:port
	TLS     *tls.Config // nil for none
	// TLSFor, if set, is used in place of TLS, for each new connection.
	TLSFor      func(host string) *tls.Config
	StartTLS    bool // TLS begins on request, and not at once
	MaxIdle     int
	IdleTimeout time.Duration

	dialTCP func(ctx context.Context, network, address string) (net.Conn, error) // nil except in tests

	mu        sync.Mutex
	idle      []*connection // guarded by mu; the last was used most recently
	preferred int           // guarded by mu: index of the server to try first
}

// connection is one connection of a Pool.
type connection struct {
	*goldap.Conn
	socket net.Conn
	server string
	expiry *time.Timer // runs while it is idle

	// question is the Done channel of the last request's context. The requests of one login or one
	// permission check share that context.
	question <-chan struct{}

	account Account   // of the last bind
	boundAt time.Time // zero if that failed
}

func (c *connection) close() {
	_ = c.socket.Close()
	_ = c.Close()
}

// Bind implements Directory.
func (p *Pool) Bind(ctx context.Context, as Account) error {
	return p.use(ctx, func(c *connection) error { return c.bind(as) })
}

func (c *connection) bind(as Account) error {
	_, err := c.SimpleBind(&goldap.SimpleBindRequest{Username: as.DN, Password: as.Password, AllowEmptyPassword: as.DN == ""})
	if c.account, c.boundAt = as, time.Now(); err != nil {
		c.boundAt = time.Time{}
	}
	return err
}

// Search implements Directory.
func (p *Pool) Search(ctx context.Context, as Account, s Search) (found []Entry, err error) {
	err = p.use(ctx, func(c *connection) error {
		if c.account != as || time.Since(c.boundAt) > bindLife {
			if err := c.bind(as); err != nil {
				return fmt.Errorf("binding as %q: %w", as.DN, err)
			}
		}
		result, err := c.Search(&goldap.SearchRequest{
			BaseDN: s.Base, Scope: s.Scope, DerefAliases: goldap.DerefAlways, Filter: s.Filter, Attributes: []string{cmp.Or(s.Attribute, noAttributes)},
		})
		if goldap.IsErrorAnyOf(err, goldap.LDAPResultNoSuchObject, goldap.LDAPResultInvalidDNSyntax, goldap.LDAPResultReferral, goldap.LDAPResultAliasProblem) {
			return fmt.Errorf("%w: %w", ErrNoBase, err)
		} else if err != nil {
			return err
		}
		for _, e := range result.Entries {
			found = append(found, Entry{e.DN, e.GetEqualFoldAttributeValues(s.Attribute)})
		}
		return nil
	})
	return found, err
}

// use sends a request to a server that has just shown that it is alive, and then waits for the answer until ctx ends.
// A slow request is never repeated: that would add to the load of the directory, and each repeated bind with a wrong
// password would count towards the lockout of the account. Only a closed connection, or the answer that the server is
// busy or unavailable, sends the request on to the next server.
//
// A server may answer checks although its database hangs. So as soon as a request has been silent for too long, later
// requests begin with the next server, while the silent request keeps waiting.
func (p *Pool) use(ctx context.Context, request func(*connection) error) error {
	idle, first := p.take()
	servers := slices.Concat(p.Servers[first:], p.Servers[:first])
	for {
		c, err := p.connect(ctx, idle, servers)
		if err != nil {
			return err
		}
		chosen := slices.Index(p.Servers, c.server)
		p.shiftPreference(first, chosen)
		first = chosen
		silence := time.AfterFunc(silenceTimeout(ctx, 2), func() { p.shiftPreference(chosen, (chosen+1)%len(p.Servers)) })
		err = c.within(ctx, func() error { return request(c) })
		silence.Stop()
		if !broken(err) {
			c.question = ctx.Done()
			p.put(c)
			return err
		}
		c.close()
		if c != idle {
			servers = slices.DeleteFunc(servers, func(server string) bool { return server == c.server })
		}
		if ctx.Err() != nil || len(servers) == 0 {
			return fmt.Errorf("%s: %w", c.server, err)
		}
		idle = nil
	}
}

// within runs an exchange with the server, and closes the socket if ctx ends first.
func (c *connection) within(ctx context.Context, exchange func() error) error {
	stop := context.AfterFunc(ctx, func() { _ = c.socket.Close() })
	err := exchange()
	if !stop() && broken(err) {
		return ctx.Err()
	}
	return err
}

// broken reports whether an error is that of a connection or server, and not an answer to the request.
func broken(err error) bool {
	var e *goldap.Error
	return err != nil && (!errors.As(err, &e) || e.ResultCode == goldap.ErrorNetwork ||
		e.ResultCode == goldap.LDAPResultBusy || e.ResultCode == goldap.LDAPResultUnavailable)
}

// shiftPreference makes later requests begin with the server at index to, if they now begin with the one at index from.
// Otherwise another request has changed the preference meanwhile, and an older request must not undo that.
func (p *Pool) shiftPreference(from, to int) {
	p.mu.Lock()
	changed := p.preferred == from && from != to
	if changed {
		p.preferred = to
	}
	p.mu.Unlock()
	if changed {
		p.CloseIdleConnections() // they lead to the previous server
	}
}

// take returns an idle connection or nil, and the server to try first.
func (p *Pool) take() (c *connection, first int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.idle); n > 0 {
		c = p.idle[n-1]
		p.idle = slices.Delete(p.idle, n-1, n)
		c.expiry.Stop()
	}
	return c, p.preferred
}

// put keeps a connection for IdleTimeout, if there is room and its server is still the preferred one.
func (p *Pool) put(c *connection) {
	p.mu.Lock()
	room := len(p.idle) < p.MaxIdle && p.IdleTimeout > 0 && c.server == p.Servers[p.preferred]
	if room {
		p.idle, c.expiry = append(p.idle, c), time.AfterFunc(p.IdleTimeout, func() { p.expire(c) })
	}
	p.mu.Unlock()
	if !room {
		c.close()
	}
}

// expire closes a connection, unless it is in use again.
func (p *Pool) expire(c *connection) {
	p.mu.Lock()
	i := slices.Index(p.idle, c)
	if i >= 0 {
		p.idle = slices.Delete(p.idle, i, i+1)
	}
	p.mu.Unlock()
	if i >= 0 {
		c.close()
	}
}

// CloseIdleConnections closes the connections that no request uses. The pool stays usable.
func (p *Pool) CloseIdleConnections() {
	for c, _ := p.take(); c != nil; c, _ = p.take() {
		c.close()
	}
}
