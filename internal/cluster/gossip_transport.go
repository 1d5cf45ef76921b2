package cluster

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// serviceGossip is the service for memberlist's TCP traffic.
const serviceGossip = "gossip"

// gossipEncryption follows the label of a packet, and is the version of memberlist's encryption that all releases use.
// The byte is not authenticated, and memberlist can panic if it is changed to 0 in a genuine packet.
const gossipEncryption = 1

// gossipPort multiplexes the node's port among the pools. It drops packets that do not start with a
// pool's label.
type gossipPort struct {
	streams *streams
	socket  net.PacketConn
	// advertised returns this node's advertised address.
	advertised func() string
	// route returns the address to use for node id, which advertises claimed.
	route func(id, claimed string) string
	// hasMoved reports whether node id has restarted at another address than the one that memberlist has for it.
	hasMoved func(id, address string) bool
	// dial connects to node r.to, or to address if r.to is empty.
	dial func(ctx context.Context, address string, r request) (net.Conn, error)

	mu         sync.Mutex
	transports []*gossipTransport
	reading    sync.WaitGroup
}

// read dispatches packets to their pools until the socket is closed.
func (p *gossipPort) read() {
	buf := make([]byte, 64<<10)
	for {
		n, from, err := p.socket.ReadFrom(buf)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			continue // for example, ICMP port unreachable
		}
		t := p.receiver(buf[:n])
		if t == nil {
			p.streams.rejections.report(from, noSecret)
			continue
		}
		select {
		case t.packets <- &memberlist.Packet{Buf: slices.Clone(buf[:n]), From: from, Timestamp: time.Now()}:
		case <-t.conns.over:
		}
	}
}

// receiver returns the transport whose label starts packet, or nil.
func (p *gossipPort) receiver(packet []byte) *gossipTransport {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.transports {
		if bytes.HasPrefix(packet, t.prefix) {
			return t
		}
	}
	return nil
}

// transport returns a transport on this port for the pool with the given label.
func (p *gossipPort) transport(label string) (*gossipTransport, error) {
	prefix, err := memberlist.AddLabelHeaderToPacket(nil, label)
	if err != nil {
		return nil, err
	}
	prefix = append(prefix, gossipEncryption)
	t := &gossipTransport{port: p, label: label, prefix: prefix, packets: make(chan *memberlist.Packet), conns: NewListener()}
	p.streams.handle(serviceGossip+label, t.conns.Serve)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.transports = append(p.transports, t)
	return t, nil
}

// close closes the socket. The transports must already be shut down.
func (p *gossipPort) close() error {
	defer p.reading.Wait()
	return p.socket.Close()
}

// gossipTransport implements memberlist.NodeAwareTransport for one pool.
type gossipTransport struct {
	port    *gossipPort
	label   string
	prefix  []byte // what memberlist puts before each packet: the label header and gossipEncryption
	packets chan *memberlist.Packet
	conns   *Listener
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *gossipTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	a, err := netip.ParseAddrPort(t.port.advertised())
	ip := a.Addr().As16() // memberlist compares these bytes with an earlier process's announcement
	return ip[:], int(a.Port()), err
}

// WriteTo implements memberlist.Transport.
func (t *gossipTransport) WriteTo(b []byte, address string) (time.Time, error) {
	to, err := net.ResolveUDPAddr("udp", address)
	if err == nil {
		_, err = t.port.socket.WriteTo(b, to)
	}
	return time.Now(), err
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *gossipTransport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	if t.port.hasMoved(to.Name, to.Addr) {
		return t.WriteTo(b, to.Addr)
	}
	return t.WriteTo(b, t.port.route(to.Name, to.Addr))
}

// DialTimeout implements memberlist.Transport.
func (t *gossipTransport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: address}, timeout)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport. memberlist encrypts its own traffic, so
// TLS is used only where the operator asks for it.
func (t *gossipTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	streams := t.port.streams
	r := request{service: serviceGossip, to: to.Name, label: t.label, plain: !streams.encrypt && !streams.keyring.verifies()}
	if t.port.hasMoved(to.Name, to.Addr) {
		r.to = ""
	}
	return t.port.dial(ctx, to.Addr, r)
}

// PacketCh implements memberlist.Transport.
func (t *gossipTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *gossipTransport) StreamCh() <-chan net.Conn { return t.conns.conns }

// Shutdown implements memberlist.Transport.
func (t *gossipTransport) Shutdown() error {
	t.port.streams.handle(serviceGossip+t.label, nil)
	t.port.mu.Lock()
	defer t.port.mu.Unlock()
	t.port.transports = slices.DeleteFunc(t.port.transports, func(other *gossipTransport) bool { return other == t })
	return t.conns.Close()
}
