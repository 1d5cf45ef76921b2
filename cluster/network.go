package cluster

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"
)

// Network is where a node listens and dials. Two implementations: SystemNetwork, and
// MemoryNetwork, whose lines can be cut.
type Network interface {
	// Listen takes connections to address.
	Listen(address string) (net.Listener, error)
	// ListenPacket takes datagrams to address.
	ListenPacket(address string) (net.PacketConn, error)
	// Dial connects to address.
	Dial(ctx context.Context, address string) (net.Conn, error)
	// Lookup returns the IP addresses of a host, which may be one itself.
	Lookup(ctx context.Context, host string) ([]string, error)
	// Source returns the IP address from which others see what this node sends to address.
	Source(address string) string
}

// SystemNetwork is the operating system's.
type SystemNetwork struct{}

// keepAlive has a connection end some seconds after the other host has vanished. Otherwise a
// reader would wait for minutes, as Raft does in the middle of a snapshot.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: time.Second, Count: 5}

// Listen is Network.Listen.
func (SystemNetwork) Listen(address string) (net.Listener, error) {
	ctx, cancel := context.WithTimeout(context.Background(), nameTime)
	defer cancel()
	return (&net.ListenConfig{KeepAliveConfig: keepAlive}).Listen(ctx, "tcp", address)
}

// ListenPacket is Network.ListenPacket.
func (SystemNetwork) ListenPacket(address string) (net.PacketConn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), nameTime)
	defer cancel()
	return (&net.ListenConfig{}).ListenPacket(ctx, "udp", address)
}

// Dial is Network.Dial.
func (SystemNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{KeepAliveConfig: keepAlive}).DialContext(ctx, "tcp", address)
}

// Lookup is Network.Lookup.
func (SystemNetwork) Lookup(ctx context.Context, host string) ([]string, error) {
	return net.DefaultResolver.LookupHost(ctx, host)
}

// Source is Network.Source. A datagram socket that is only connected sends nothing. Where no route
// leads to address, as in a container that reaches its neighbours alone, it is the machine's first
// address.
func (SystemNetwork) Source(address string) string {
	conn, err := (&net.Dialer{}).DialContext(context.Background(), "udp", address)
	if err != nil {
		own, _ := net.InterfaceAddrs()
		return firstOutside(own)
	}
	defer conn.Close()
	host, _, _ := net.SplitHostPort(conn.LocalAddr().String())
	return host
}

// firstOutside returns the first address that others can reach, "" without one.
func firstOutside(own []net.Addr) string {
	for _, a := range own {
		if n, is := a.(*net.IPNet); is && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return ""
}

// shiftPort returns address with another port. Earlier releases take connections one above Config.Listen.
func shiftPort(address string, by int) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	n, err := strconv.Atoi(port)
	if err != nil || n < 1 || n+by < 1 || n+by > 65535 {
		return "", fmt.Errorf("%s: the port must be a number from 1 to 65534, because the next one is used too", address)
	}
	return net.JoinHostPort(host, strconv.Itoa(n+by)), nil
}
