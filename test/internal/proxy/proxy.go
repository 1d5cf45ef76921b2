package proxy

import (
	"cmp"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"amqpd/test/internal/must"
)

// Options configures a Proxy.
type Options struct {
	Host string      // the address to listen on; by default the target's
	TLS  *tls.Config // makes the proxy speak TLS to its clients
	Tap  io.Writer   // receives what is forwarded in either direction, concurrently

	Delay         time.Duration // how long each byte travels, in either direction
	BitsPerSecond int64         // the limit for each direction of each connection; 0 means none
}

// Proxy forwards connections until the test ends. Its address stays the same when its target restarts.
type Proxy struct {
	Addr string

	options                   Options
	dropRequests, dropReplies atomic.Bool

	mu     sync.Mutex
	target string  // guarded by mu
	pairs  []*pair // guarded by mu
}

// pair is a client's connection and the one to the target.
type pair struct {
	client, server net.Conn
	abandoned      atomic.Bool // replies are dropped for good
	stranded       atomic.Bool // the client is not told that the server's side has ended
}

// New starts a proxy in front of target.
func New(t testing.TB, target string) *Proxy { return Options{}.New(t, target) }

// New starts a proxy with these options in front of target.
func (o Options) New(t testing.TB, target string) *Proxy {
	t.Helper()
	host, _, _ := net.SplitHostPort(target)
	l, err := net.Listen("tcp", net.JoinHostPort(cmp.Or(o.Host, host), "0"))
	must.OK(t, err)
	if o.TLS != nil {
		l = tls.NewListener(l, o.TLS)
	}
	o.Tap = cmp.Or(o.Tap, io.Discard)
	p := &Proxy{Addr: l.Addr().String(), options: o, target: target}
	t.Cleanup(func() { l.Close(); p.Redirect("") })
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			p.connect(client)
		}
	}()
	return p
}

// URI returns the proxy's address for AMQP without TLS.
func (p *Proxy) URI() string { return "amqp://guest:guest@" + p.Addr }

// connect holds mu while it dials, so that no connection to a former target outlives Redirect.
func (p *Proxy) connect(client net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	server, err := net.Dial("tcp", p.target)
	if err != nil {
		client.Close()
		return
	}
	c := &pair{client: client, server: server}
	p.pairs = append(p.pairs, c)
	go func() {
		p.forward(server, client, p.dropRequests.Load)
		server.Close()
	}()
	go func() {
		p.forward(client, server, func() bool { return p.dropReplies.Load() || c.abandoned.Load() })
		if !c.stranded.Load() {
			client.Close()
		}
	}()
}

func (p *Proxy) forward(to, from net.Conn, drops func() bool) {
	var onward io.Writer = to
	if p.options.Delay != 0 || p.options.BitsPerSecond != 0 {
		slow := newLine(to, p.options)
		defer slow.drain()
		onward = slow
	}
	for buf := make([]byte, 32<<10); ; {
		n, err := from.Read(buf)
		if n > 0 && !drops() {
			_, _ = p.options.Tap.Write(buf[:n])
			_, _ = onward.Write(buf[:n]) // the reader of that side notices its end
		}
		if err != nil {
			return
		}
	}
}

// DropRequests discards what clients send, until the next Cut or Redirect.
func (p *Proxy) DropRequests() { p.dropRequests.Store(true) }

// DropReplies discards what the target sends, until the next Cut, Redirect or Abandon.
func (p *Proxy) DropReplies() { p.dropReplies.Store(true) }

// Dropping reports whether either direction is being discarded.
func (p *Proxy) Dropping() bool { return p.dropRequests.Load() || p.dropReplies.Load() }

// Cut closes all connections, and lets new ones work.
func (p *Proxy) Cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut()
}

// Redirect is Cut with another target for new connections. "" refuses them.
func (p *Proxy) Redirect(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.target = target
	p.cut()
}

// cut REQUIRES mu.
func (p *Proxy) cut() {
	for _, c := range p.pairs {
		c.client.Close()
		c.server.Close()
	}
	p.pairs = nil
	p.dropRequests.Store(false)
	p.dropReplies.Store(false)
}

// Abandon leaves the present connections open and without replies for good, and lets new ones work.
func (p *Proxy) Abandon() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.pairs {
		c.abandoned.Store(true)
	}
	p.dropReplies.Store(false)
}

// Strand returns a function that closes the present connections to the target, and lets their clients notice nothing.
func (p *Proxy) Strand() func() {
	p.mu.Lock()
	defer p.mu.Unlock()
	pairs := slices.Clone(p.pairs)
	return func() {
		for _, c := range pairs {
			c.stranded.Store(true)
			c.server.Close()
		}
	}
}
