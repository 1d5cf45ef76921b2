package mux

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
)

// Pool keeps one connection per key, and opens streams on it. The zero value is ready for use.
type Pool[K comparable] struct {
	mu      sync.Mutex
	links   map[K]*link // guarded by mu
	closed  bool        // guarded by mu
	running sync.WaitGroup
}

// link is a connection, or the attempt to make one.
type link struct {
	cancel  context.CancelFunc // ends the dial
	waiting int                // guarded by Pool.mu: the callers of Open that use the link now
	dialled chan struct{}      // closed when session or err is set
	session *session           // set under Pool.mu
	err     error
}

// Open returns a new stream on the connection for key, whose other end must run Serve. If there is no
// connection, all callers share one call of dial, which lasts as long as any of them waits. A dial
// that times out is repeated until ctx ends, because the peer may only be slow.
func (p *Pool[K]) Open(ctx context.Context, key K, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	for ctx.Err() == nil {
		l, fresh := p.enter(key, dial)
		if l == nil {
			return nil, net.ErrClosed
		}
		select {
		case <-l.dialled:
		case <-ctx.Done():
		}
		p.leave(key, l)
		switch {
		case ctx.Err() != nil, errors.Is(l.err, os.ErrDeadlineExceeded):
		case l.err != nil:
			return nil, l.err
		default:
			if st := l.session.open(); st != nil {
				return st, nil
			}
			if p.forget(key, l); fresh {
				return nil, errLost
			}
		}
	}
	return nil, ctx.Err()
}

// enter returns the link for key, and whether it is new. It returns nil if the pool is closed.
func (p *Pool[K]) enter(key K, dial func(context.Context) (net.Conn, error)) (l *link, fresh bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, false
	}
	if l = p.links[key]; l != nil {
		l.waiting++
		return l, false
	}
	ctx, cancel := context.WithCancel(context.Background())
	l = &link{cancel: cancel, waiting: 1, dialled: make(chan struct{})}
	if p.links == nil {
		p.links = map[K]*link{}
	}
	p.links[key] = l
	p.running.Go(func() {
		defer cancel()
		conn, err := dial(ctx)
		if p.settle(key, l, conn, err) {
			l.session.run()
			p.forget(key, l)
		}
	})
	return l, true
}

// settle records the result of l's dial, and reports whether l now has a session.
func (p *Pool[K]) settle(key K, l *link, conn net.Conn, err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer close(l.dialled)
	switch {
	case p.links[key] != l: // the pool was closed, or all callers have left
		if l.err = net.ErrClosed; err == nil {
			_ = conn.Close()
		}
	case err != nil:
		l.err = err
		delete(p.links, key)
	default:
		l.session = newSession(conn)
	}
	return l.err == nil
}

// leave ends l's dial if no other caller waits for it.
func (p *Pool[K]) leave(key K, l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.waiting--; l.waiting == 0 && l.session == nil && p.links[key] == l {
		l.cancel()
		delete(p.links, key)
	}
}

func (p *Pool[K]) forget(key K, l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.links[key] == l {
		delete(p.links, key)
	}
}

// Drop closes the connections whose keys match, and so ends their streams. Dials in progress continue.
func (p *Pool[K]) Drop(match func(K) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, l := range p.links {
		if l.session != nil && match(key) {
			delete(p.links, key)
			l.session.end(net.ErrClosed)
			p.running.Go(func() { _ = l.session.conn.Close() }) // closing a TLS connection can block
		}
	}
}

// Close ends all connections and dials, and waits for their goroutines.
func (p *Pool[K]) Close() {
	p.mu.Lock()
	p.closed = true
	for key, l := range p.links {
		if l.cancel(); l.session == nil {
			delete(p.links, key)
		}
	}
	p.mu.Unlock()
	p.Drop(func(K) bool { return true })
	p.running.Wait()
}
