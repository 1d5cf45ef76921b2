package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// MemoryNetwork is an in-memory network, for tests and for a node that must not reach any other. Hosts
// are IP addresses, and each has its own Network. The links between them have a delay and can be cut
// in one or both directions. A datagram sent over a cut link is lost. Stream data arrives once the
// link is restored, as it would with TCP retransmission.
type MemoryNetwork struct {
	// Delay is the one-way latency.
	Delay time.Duration
	// Names maps host names to their addresses.
	Names map[string][]string

	mu        sync.Mutex
	listeners map[string]*memoryListener
	sockets   map[string]*memorySocket
	cut       map[link]bool
	restored  chan struct{} // closed and replaced when the links are restored
	ports     int           // counter for ephemeral ports
}

// link is one direction between two hosts.
type link struct{ from, to string }

// NewMemoryNetwork returns a network without hosts.
func NewMemoryNetwork() *MemoryNetwork {
	return &MemoryNetwork{
		listeners: map[string]*memoryListener{}, sockets: map[string]*memorySocket{},
		cut: map[link]bool{}, restored: make(chan struct{}),
	}
}

// Host returns the network as seen by the host ip.
func (m *MemoryNetwork) Host(ip string) Network { return memoryHost{m, ip} }

// Cut blocks all traffic from host from to host to, until Mend is called.
func (m *MemoryNetwork) Cut(from, to string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cut[link{from, to}] = true
}

// Mend restores all links.
func (m *MemoryNetwork) Mend() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.cut)
	close(m.restored)
	m.restored = make(chan struct{})
}

// awaitLink blocks until l is up or over is closed.
func (m *MemoryNetwork) awaitLink(l link, over <-chan struct{}) error {
	for {
		m.mu.Lock()
		cut, restored := m.cut[l], m.restored
		m.mu.Unlock()
		if !cut {
			return nil
		}
		select {
		case <-restored:
		case <-over:
			return os.ErrDeadlineExceeded
		}
	}
}

// memoryHost is the network as seen by one host.
type memoryHost struct {
	m  *MemoryNetwork
	ip string
}

// memoryAddr is a host:port address.
type memoryAddr string

func (memoryAddr) Network() string  { return "memory" }
func (a memoryAddr) String() string { return string(a) }

// Lookup implements Network.
func (h memoryHost) Lookup(_ context.Context, host string) ([]string, error) {
	if addresses := h.m.Names[host]; addresses != nil {
		return addresses, nil
	}
	if net.ParseIP(host) == nil {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return []string{host}, nil
}

// Source implements Network.
func (h memoryHost) Source(string) string { return h.ip }

// at returns address on this host. An unspecified host stands for h.ip.
func (h memoryHost) at(address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err == nil && host != h.ip && host != "" && host != "0.0.0.0" {
		err = fmt.Errorf("listen %s: %w", address, syscall.EADDRNOTAVAIL)
	}
	return net.JoinHostPort(h.ip, port), err
}

// Listen implements Network.
func (h memoryHost) Listen(address string) (net.Listener, error) {
	address, err := h.at(address)
	if err != nil {
		return nil, err
	}
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	if h.m.listeners[address] != nil {
		return nil, fmt.Errorf("listen %s: %w", address, syscall.EADDRINUSE)
	}
	l := &memoryListener{m: h.m, address: memoryAddr(address), conns: make(chan net.Conn), closed: make(chan struct{})}
	h.m.listeners[address] = l
	return l, nil
}

// Dial implements Network.
func (h memoryHost) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	for _, l := range []link{{h.ip, host}, {host, h.ip}} {
		if err := h.m.awaitLink(l, ctx.Done()); err != nil {
			return nil, fmt.Errorf("dial %s: %w", address, err)
		}
	}
	h.m.mu.Lock()
	listener := h.m.listeners[address]
	h.m.ports++
	own := memoryAddr(fmt.Sprintf("%s:%d", h.ip, 32768+h.m.ports%32768))
	h.m.mu.Unlock()
	if listener == nil {
		return nil, fmt.Errorf("dial %s: %w", address, syscall.ECONNREFUSED)
	}
	near, far := h.m.connect(own, memoryAddr(address), link{h.ip, host})
	select {
	case listener.conns <- far:
		return near, nil
	case <-listener.closed:
		err = syscall.ECONNREFUSED
	case <-ctx.Done():
		err = ctx.Err()
	}
	return nil, errors.Join(fmt.Errorf("dial %s: %w", address, err), near.Close(), far.Close())
}

// memoryListener is a net.Listener.
type memoryListener struct {
	m       *MemoryNetwork
	address memoryAddr
	conns   chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func (l *memoryListener) Addr() net.Addr { return l.address }

func (l *memoryListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memoryListener) Close() error {
	l.once.Do(func() {
		close(l.closed)
		l.m.mu.Lock()
		defer l.m.mu.Unlock()
		delete(l.m.listeners, l.address.String())
	})
	return nil
}

// memoryConn is one end of a connection.
type memoryConn struct {
	net.Conn
	local, remote memoryAddr
}

func (c memoryConn) LocalAddr() net.Addr  { return c.local }
func (c memoryConn) RemoteAddr() net.Addr { return c.remote }

// connect returns both ends of a new connection.
func (m *MemoryNetwork) connect(from, to memoryAddr, l link) (near, far net.Conn) {
	near, nearLine := net.Pipe()
	far, farLine := net.Pipe()
	go m.carry(farLine, nearLine, l)
	go m.carry(nearLine, farLine, link{l.to, l.from})
	return memoryConn{near, from, to}, memoryConn{far, to, from}
}

// segment is a piece of stream data in transit. Nil data marks the end.
type segment struct {
	data    []byte
	arrives time.Time
}

// window is the maximum number of segments in transit in one direction.
const window = 64

// carry copies data from from to to, over link l.
func (m *MemoryNetwork) carry(to, from net.Conn, l link) {
	way := make(chan segment, window)
	gone := make(chan struct{}) // closed when to accepts no more data
	go func() {
		defer close(way)
		buf := make([]byte, 32<<10)
		for {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			select {
			case way <- segment{slices.Clone(buf[:n]), time.Now().Add(m.Delay)}:
			case <-gone:
				return
			}
		}
	}()
	for p := range way {
		time.Sleep(time.Until(p.arrives))
		if m.awaitLink(l, nil) != nil {
			break
		}
		if _, err := to.Write(p.data); err != nil {
			break
		}
	}
	m.awaitLink(l, nil) // the close also has to cross the link
	close(gone)
	to.Close()
	from.Close()
}

// memorySocket is a net.PacketConn.
type memorySocket struct {
	h       memoryHost
	address memoryAddr
	packets chan memoryPacket
	closed  chan struct{}
	once    sync.Once
}

type memoryPacket struct {
	data []byte
	from memoryAddr
}

// ListenPacket implements Network.
func (h memoryHost) ListenPacket(address string) (net.PacketConn, error) {
	address, err := h.at(address)
	if err != nil {
		return nil, err
	}
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	if h.m.sockets[address] != nil {
		return nil, fmt.Errorf("listen %s: %w", address, syscall.EADDRINUSE)
	}
	s := &memorySocket{h: h, address: memoryAddr(address), packets: make(chan memoryPacket, window), closed: make(chan struct{})}
	h.m.sockets[address] = s
	return s, nil
}

func (s *memorySocket) LocalAddr() net.Addr { return s.address }

func (s *memorySocket) ReadFrom(p []byte) (int, net.Addr, error) {
	select {
	case packet := <-s.packets:
		return copy(p, packet.data), packet.from, nil
	case <-s.closed:
		return 0, nil, net.ErrClosed
	}
}

func (s *memorySocket) WriteTo(p []byte, to net.Addr) (int, error) {
	host, _, err := net.SplitHostPort(to.String())
	if err != nil {
		return 0, err
	}
	m := s.h.m
	m.mu.Lock()
	defer m.mu.Unlock()
	if target := m.sockets[to.String()]; target != nil && !m.cut[link{s.h.ip, host}] {
		packet := memoryPacket{slices.Clone(p), s.address}
		time.AfterFunc(m.Delay, func() {
			select {
			case target.packets <- packet:
			default: // the socket's buffer is full
			}
		})
	}
	return len(p), nil
}

func (s *memorySocket) Close() error {
	s.once.Do(func() {
		close(s.closed)
		s.h.m.mu.Lock()
		defer s.h.m.mu.Unlock()
		delete(s.h.m.sockets, s.address.String())
	})
	return nil
}

// Gossip never sets deadlines on its socket.

func (s *memorySocket) SetDeadline(time.Time) error      { return io.ErrNoProgress }
func (s *memorySocket) SetReadDeadline(time.Time) error  { return io.ErrNoProgress }
func (s *memorySocket) SetWriteDeadline(time.Time) error { return io.ErrNoProgress }
