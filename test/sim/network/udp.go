package network

import (
	"net"
	"net/netip"
	"slices"
	"time"
)

type datagram struct {
	segment
	from net.Addr
}

// socket is a UDP socket without deadlines, which gossip does not use.
type socket struct {
	net.PacketConn
	host  *Host
	port  uint16
	input chan datagram
}

// ListenPacket opens a UDP socket.
func (h *Host) ListenPacket(address string) (net.PacketConn, error) {
	_, port, err := h.network.find(address)
	if err != nil {
		return nil, err
	}
	h.sockets[port] = &socket{host: h, port: port, input: make(chan datagram, 64)}
	return h.sockets[port], nil
}

func (s *socket) LocalAddr() net.Addr {
	return net.UDPAddrFromAddrPort(netip.AddrPortFrom(s.host.IP, s.port))
}

func (s *socket) ReadFrom(p []byte) (int, net.Addr, error) {
	d, open := <-s.input
	if !open {
		return 0, nil, net.ErrClosed
	}
	time.Sleep(d.arrival - s.host.network.now())
	return copy(p, d.data), d.from, nil
}

func (s *socket) WriteTo(p []byte, address net.Addr) (int, error) {
	n := s.host.network
	host, port, err := n.find(address.String())
	if err != nil {
		return 0, err
	}
	if to := host.sockets[port]; to != nil && s.host.Reaches(host) && len(to.input) < cap(to.input) {
		to.input <- datagram{segment{slices.Clone(p), n.now() + n.latency(s.host, host)}, s.LocalAddr()}
	}
	return len(p), nil
}

func (s *socket) Close() error {
	if s.host.sockets[s.port] == s {
		delete(s.host.sockets, s.port)
		close(s.input)
	}
	return nil
}
