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

// serviceGossip is memberlist's part of a connection.
const serviceGossip = "gossip"

// gossipPort shares the node's port among the pools. Packets that begin with no pool's label end here.
type gossipPort struct {
	streams *streams
	socket  net.PacketConn
	// advertised returns the address that others are told to reach this node at.
	advertised func() string
	// route returns where to send to a node that claims an address.
	route func(id, claimed string) string
	// dial connects to the node of r.to, or else to address.
	dial func(ctx context.Context, address string, r request) (net.Conn, error)

	mu         sync.Mutex
	transports []*gossipTransport
	reading    sync.WaitGroup
}

// read hands packets to their pools until the socket is closed.
func (p *gossipPort) read() {
	buf := make([]byte, 64<<10)
	for {
		n, from, err := p.socket.ReadFrom(buf)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			continue // an answer that a port is closed, say
		}
		t := p.receiver(buf[:n])
		if t == nil {
			p.streams.strangers.met(from, noSecret)
			continue
		}
		select {
		case t.packets <- &memberlist.Packet{Buf: slices.Clone(buf[:n]), From: from, Timestamp: time.Now()}:
		case <-t.conns.over:
		}
	}
}

// receiver returns the transport whose label begins a packet, nil if there is none.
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

// transport returns the port as the pool with a label uses it.
func (p *gossipPort) transport(label string) (*gossipTransport, error) {
	prefix, err := memberlist.AddLabelHeaderToPacket(nil, label)
	if err != nil {
		return nil, err
	}
	t := &gossipTransport{port: p, label: label, prefix: prefix, packets: make(chan *memberlist.Packet), conns: NewListener()}
	p.streams.handle(serviceGossip+label, t.conns.Serve)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.transports = append(p.transports, t)
	return t, nil
}

// close closes the socket. The transports are shut down before.
func (p *gossipPort) close() error {
	defer p.reading.Wait()
	return p.socket.Close()
}

// gossipTransport implements memberlist.NodeAwareTransport for one pool.
type gossipTransport struct {
	port    *gossipPort
	label   string
	prefix  []byte // that memberlist puts before each packet
	packets chan *memberlist.Packet
	conns   *Listener
}

// FinalAdvertiseAddr is memberlist.Transport.FinalAdvertiseAddr.
func (t *gossipTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	a, err := netip.ParseAddrPort(t.port.advertised())
	ip := a.Addr().As16() // memberlist compares the bytes with those that an earlier process announced
	return ip[:], int(a.Port()), err
}

// WriteTo is memberlist.Transport.WriteTo.
func (t *gossipTransport) WriteTo(b []byte, address string) (time.Time, error) {
	to, err := net.ResolveUDPAddr("udp", address)
	if err == nil {
		_, err = t.port.socket.WriteTo(b, to)
	}
	return time.Now(), err
}

// WriteToAddress is memberlist.NodeAwareTransport.WriteToAddress.
func (t *gossipTransport) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, t.port.route(to.Name, to.Addr))
}

// DialTimeout is memberlist.Transport.DialTimeout.
func (t *gossipTransport) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: address}, timeout)
}

// DialAddressTimeout is memberlist.NodeAwareTransport.DialAddressTimeout. memberlist encrypts what it sends, so
// TLS is needed only to check certificates.
func (t *gossipTransport) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return t.port.dial(ctx, to.Addr, request{service: serviceGossip, to: to.Name, label: t.label, plain: !t.port.streams.keyring.verifies()})
}

// PacketCh is memberlist.Transport.PacketCh.
func (t *gossipTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh is memberlist.Transport.StreamCh.
func (t *gossipTransport) StreamCh() <-chan net.Conn { return t.conns.conns }

// Shutdown is memberlist.Transport.Shutdown.
func (t *gossipTransport) Shutdown() error {
	t.port.streams.handle(serviceGossip+t.label, nil)
	t.port.mu.Lock()
	defer t.port.mu.Unlock()
	t.port.transports = slices.DeleteFunc(t.port.transports, func(other *gossipTransport) bool { return other == t })
	return t.conns.Close()
}
