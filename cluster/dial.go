package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
)

// request says what a connection is wanted for.
type request struct {
	service string
	to      string // ID of the only node that will do; "" for any
	plain   bool   // without TLS, unless the other node insists
	label   string // of the only secret that will do; "" for any
}

// errElsewhere means that another node than the wanted one has answered.
var errElsewhere = errors.New("another node has that address")

// dial connects to the node at address, trying each secret until one is accepted.
func (s *streams) dial(ctx context.Context, address string, r request) (peer introduction, conn *dialled, err error) {
	candidates := s.keyring.all()
	if r.label != "" {
		candidates = s.keyring.labelled(r.label)
	}
	err = errStranger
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

// hungUp reports whether the other end closed the connection without a word, as it does for an unknown secret.
func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrClosedPipe) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// negotiate connects with one secret, and once more if the other node's refusal says what it takes.
func (s *streams) negotiate(ctx context.Context, address string, k *keys, r request) (introduction, *dialled, error) {
	peer, conn, err := s.connect(ctx, address, k, r)
	switch refusal := refusalOf(err); {
	case refusal == needsTLS && r.plain:
		r.plain = false
	case refusal == noService+r.service && peer.Protocol < onePort && r.service != serviceGossip:
		if address, err = shiftPort(address, 1); err != nil {
			return peer, nil, err
		}
	default:
		return peer, conn, err
	}
	return s.connect(ctx, address, k, r)
}

// connect makes one connection and does its handshake.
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
		err = fmt.Errorf("%w: %s is node %s", errElsewhere, address, peer.ID)
	}
	if err != nil {
		s.drop(conn)
		s.report(conn, peer, err)
		return peer, nil, err
	}
	s.know(conn, peer, r.service)
	return peer, &dialled{Conn: out, streams: s, raw: conn}, nil
}

// dialled is a connection of the package's own, which streams.close ends.
type dialled struct {
	net.Conn
	streams *streams
	raw     net.Conn // below TLS
}

// Close is net.Conn.Close.
func (d *dialled) Close() error {
	d.streams.drop(d.raw)
	return nil
}

// release returns the connection for somebody who closes it by other means.
func (d *dialled) release() net.Conn {
	d.streams.forget(d.raw)
	return d.Conn
}
