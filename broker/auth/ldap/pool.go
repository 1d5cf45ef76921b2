package ldap

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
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

	mu        sync.Mutex
	idle      []*connection // guarded by mu; the last was used most recently
	preferred int           // guarded by mu: index of the server that answered last
}

// connection is one connection of a Pool.
type connection struct {
	*goldap.Conn
	socket net.Conn
	expiry *time.Timer // runs while it is idle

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
		const noAttributes = "1.1"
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

// firstTry limits an attempt while there is another connection or server to try. One that is silent must not
// outlast the client's handshake, however long the timeout is.
const firstTry = 2 * time.Second

// use runs a request on an idle connection. If there is none, or it is dead, it tries each server on a
// new one: first briefly, and then with an equal share of the time that is left.
func (p *Pool) use(ctx context.Context, request func(*connection) error) (failure error) {
	c, first := p.take()
	if c != nil {
		if answered, err := p.attempt(ctx, 2, firstTry, c, "", request); answered {
			return err
		}
	}
	limits := []time.Duration{firstTry, math.MaxInt64}
	if len(p.Servers) == 1 {
		limits = limits[1:]
	}
	for _, most := range limits {
		for i := range p.Servers {
			n := (first + i) % len(p.Servers)
			answered, err := p.attempt(ctx, len(p.Servers)-i, most, nil, p.Servers[n], request)
			if answered {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.preferred = n
				return err
			}
			failure = fmt.Errorf("%s: %w", p.Servers[n], err)
		}
	}
	return failure
}

// attempt runs a request on c, or on a new connection to server if c is nil, within one of shares parts
// of ctx's time and within most. answered reports whether the result is the server's.
func (p *Pool) attempt(ctx context.Context, shares int, most time.Duration, c *connection, server string, request func(*connection) error) (answered bool, err error) {
	if deadline, has := ctx.Deadline(); has {
		most = min(most, time.Until(deadline)/time.Duration(shares))
	}
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	fresh := c == nil
	if fresh {
		if c, err = p.dial(ctx, server); err != nil {
			return false, err
		}
	}
	stop := context.AfterFunc(ctx, func() { _ = c.socket.Close() }) // ends a request that is under way
	if fresh && p.StartTLS {
		if err = c.StartTLS(p.tlsFor(server)); err != nil {
			stop()
			c.close()
			return false, fmt.Errorf("StartTLS: %w", err)
		}
	}
	err = request(c)
	if inTime := stop(); inTime && !broken(err) {
		p.put(c)
		return true, err
	}
	c.close()
	if err != nil && ctx.Err() != nil {
		err = ctx.Err()
	}
	return err == nil, err
}

// broken reports whether an error is that of a connection or server, and not an answer to the request.
func broken(err error) bool {
	var e *goldap.Error
	return err != nil && (!errors.As(err, &e) || e.ResultCode == goldap.ErrorNetwork ||
		e.ResultCode == goldap.LDAPResultBusy || e.ResultCode == goldap.LDAPResultUnavailable)
}

func (p *Pool) dial(ctx context.Context, server string) (*connection, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", server)
	if err != nil {
		return nil, err
	}
	stream, secure := socket, (p.TLS != nil || p.TLSFor != nil) && !p.StartTLS
	if secure {
		client := tls.Client(socket, p.tlsFor(server))
		if err := client.HandshakeContext(ctx); err != nil {
			_ = socket.Close()
			return nil, err
		}
		stream = client
	}
	c := &connection{Conn: goldap.NewConn(stream, secure), socket: socket}
	c.Start()
	return c, nil
}

func (p *Pool) tlsFor(server string) *tls.Config {
	host, _, _ := net.SplitHostPort(server)
	if p.TLSFor != nil {
		return p.TLSFor(host)
	}
	config := p.TLS.Clone()
	config.ServerName = cmp.Or(config.ServerName, host)
	return config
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

// put keeps a connection for IdleTimeout, if there is room.
func (p *Pool) put(c *connection) {
	p.mu.Lock()
	room := len(p.idle) < p.MaxIdle && p.IdleTimeout > 0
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
