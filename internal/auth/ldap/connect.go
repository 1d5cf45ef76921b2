package ldap

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	goldap "github.com/go-ldap/ldap/v3"
)

// headStart is how long a connection may stay silent before the next one is tried as well. A dead server must not
// outlast the client's handshake, however long the timeout is.
const headStart = 2 * time.Second

// silenceTimeout returns how long a server may stay silent before another is preferred. That is the head start, unless the
// timeout is so short that the time left must be shared between a number of attempts.
func silenceTimeout(ctx context.Context, attempts int) time.Duration {
	if deadline, has := ctx.Deadline(); has {
		return min(headStart, time.Until(deadline)/time.Duration(attempts))
	}
	return headStart
}

// noAttributes is the list of attributes that asks for none (RFC 4511, 4.5.1.8).
const noAttributes = "1.1"

// connect returns a connection that is alive: idle, which may be nil, or a new connection to one of the servers.
func (p *Pool) connect(ctx context.Context, idle *connection, servers []string) (*connection, error) {
	var attempts []attempt
	if idle != nil {
		if idle.question != nil && idle.question == ctx.Done() {
			return idle, nil // the connection has just answered the previous request of this question
		}
		// A firewall may have dropped the idle connection without telling either end.
		attempts = append(attempts, attempt{idle.server, func(ctx context.Context) (*connection, error) { return idle.checked(ctx) }})
	}
	for _, server := range servers {
		attempts = append(attempts, attempt{server, func(ctx context.Context) (*connection, error) {
			c, err := p.dial(ctx, server)
			if err != nil || len(servers) == 1 { // without another server to choose, a check would only cost time
				return c, err
			}
			return c.checked(ctx)
		}})
	}
	return firstToAnswer(ctx, attempts)
}

// attempt is one way to get a connection.
type attempt struct {
	server string
	open   func(context.Context) (*connection, error)
}

// firstToAnswer returns the connection of the first attempt that succeeds. Each attempt starts when the previous one
// has failed or has had its head start. Earlier attempts keep running, so a slow server can still win.
func firstToAnswer(ctx context.Context, attempts []attempt) (*connection, error) {
	if len(attempts) == 0 {
		return nil, errors.New("no server is configured")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wait := silenceTimeout(ctx, len(attempts))
	opened, failed := make(chan *connection), make(chan error, len(attempts))
	for started, failures := 0, 0; ; {
		var startNext <-chan time.Time
		if started < len(attempts) {
			go attempts[started].run(ctx, opened, failed)
			started++
			startNext = time.After(wait)
		}
		select {
		case c := <-opened:
			return c, nil
		case err := <-failed:
			failures++
			if failures == len(attempts) {
				return nil, err
			}
		case <-startNext:
		}
	}
}

// run sends the attempt's connection to opened, or its error to failed. It fails soon after ctx has ended.
func (a attempt) run(ctx context.Context, opened chan<- *connection, failed chan<- error) {
	c, err := a.open(ctx)
	if err == nil {
		select {
		case opened <- c:
			return
		case <-ctx.Done():
			c.close()
			err = ctx.Err()
		}
	}
	failed <- fmt.Errorf("%s: %w", a.server, err)
}

// checked returns c if its server answers a request of no consequence, and closes c otherwise. The request reads the
// root DSE, the entry in which a server describes itself. A refusal is an answer too.
func (c *connection) checked(ctx context.Context) (*connection, error) {
	err := c.within(ctx, func() error {
		_, err := c.Search(&goldap.SearchRequest{Filter: anyEntry, Attributes: []string{noAttributes}})
		return err
	})
	if broken(err) {
		c.close()
		return nil, err
	}
	return c, nil
}

// dial opens a connection, with TLS if the pool uses TLS.
func (p *Pool) dial(ctx context.Context, server string) (*connection, error) {
	dialTCP := p.dialTCP
	if dialTCP == nil {
		dialTCP = new(net.Dialer).DialContext
	}
	socket, err := dialTCP(ctx, "tcp", server)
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
	c := &connection{Conn: goldap.NewConn(stream, secure), socket: socket, server: server}
	c.Start()
	if p.StartTLS {
		if err := c.within(ctx, func() error { return c.StartTLS(p.tlsFor(server)) }); err != nil {
			c.close()
			return nil, fmt.Errorf("StartTLS: %w", err)
		}
	}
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
