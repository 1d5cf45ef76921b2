package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
)

// request describes a connection to make.
type request struct {
	service string
	to      string // required node ID; "" accepts any
	plain   bool   // skip TLS unless the peer requires it
	label   string // label of the required secret; "" accepts any
}

// errWrongNode means that a different node answered than the one requested.
var errWrongNode = errors.New("another node has that address")

// dial connects to the node at address, trying each secret until one is accepted.
func (s *streams) dial(ctx context.Context, address string, r request) (peer introduction, conn *dialled, err error) {
	if strings.HasPrefix(r.service, callerPrefix) {
		done, err := s.awaitDial(ctx, route{address, r.service})
		if err != nil {
			return peer, nil, err
		}
		defer done()
	}
	candidates := s.keyring.all()
	if r.label != "" {
		candidates = s.keyring.labelled(r.label)
	}
	err = errUnauthenticated
	for _, k := range candidates {
		if peer, conn, err = s.negotiate(ctx, address, k, r); !hungUp(err) {
			break
		}
	}
	if err == nil {
		s.met(peer, meeting{dialled: address, sought: r.to != ""})
	}
	return peer, conn, err
}

// maxDials is the maximum number of concurrent handshakes for one route. The rest of a burst waits
// here, where no handshake timeout runs and the peer's maxHandshakes stays free for Raft.
const maxDials = 32

// route is a service at an address.
type route struct{ address, service string }

// awaitDial waits until fewer than maxDials handshakes are in progress for r. The caller calls done
// after its own.
func (s *streams) awaitDial(ctx context.Context, r route) (done func(), err error) {
	s.mu.Lock()
	places := s.dialling[r]
	if places == nil {
		places = make(chan struct{}, maxDials)
		s.dialling[r] = places
	}
	s.mu.Unlock()
	select {
	case places <- struct{}{}:
		return func() { <-places }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// hungUp reports whether the peer closed the connection without answering, as it does for an unknown
// secret.
func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// negotiate connects with one secret. It retries once if the refusal asks for TLS.
func (s *streams) negotiate(ctx context.Context, address string, k *keys, r request) (introduction, *dialled, error) {
	peer, conn, err := s.connect(ctx, address, k, r)
	if refusalOf(err) != needsTLS || !r.plain {
		return peer, conn, err
	}
	r.plain = false
	return s.connect(ctx, address, k, r)
}

// connect makes one connection and performs the handshake.
func (s *streams) connect(ctx context.Context, address string, k *keys, r request) (introduction, *dialled, error) {
	self := s.self()
	self.Service, self.To = r.service, r.to
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.over, cancel)()
	conn, err := s.network.Dial(ctx, address)
	if err != nil {
		return introduction{}, nil, err
	}
	conn = s.traffic.count(conn)
	if !s.keep(conn) {
		return introduction{}, nil, ErrClosed
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	peer, out, err := k.greet(conn, !r.plain, self)
	switch {
	case !stop():
		err = ctx.Err()
	case r.to != "" && peer.ID != "" && peer.ID != r.to:
		err = fmt.Errorf("%w: %s is node %s", errWrongNode, address, peer.ID)
	case err == nil:
		err = s.checkRelease(peer, r.service)
	}
	if err != nil {
		s.drop(conn)
		s.report(conn, peer, err)
		return peer, nil, err
	}
	s.identify(conn, peer, r.service)
	return peer, &dialled{Conn: out, streams: s, raw: conn}, nil
}

// dialled is an outgoing connection that streams.close will close.
type dialled struct {
	net.Conn
	streams *streams
	raw     net.Conn // the connection underneath TLS
}

// Close implements net.Conn.
func (d *dialled) Close() error {
	d.streams.drop(d.raw)
	return nil
}

// release transfers ownership of the connection to the caller.
func (d *dialled) release() net.Conn {
	d.streams.forget(d.raw)
	return d.Conn
}
