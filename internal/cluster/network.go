package cluster

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"
)

// Network is the interface through which a node listens and dials. It is implemented by SystemNetwork,
// and by MemoryNetwork, whose links can be cut.
type Network interface {
	// Listen listens for TCP connections on address.
	Listen(address string) (net.Listener, error)
	// ListenPacket listens for datagrams on address.
	ListenPacket(address string) (net.PacketConn, error)
	// Dial connects to address.
	Dial(ctx context.Context, address string) (net.Conn, error)
	// Lookup returns the IP addresses of host, which may itself be an IP address.
	Lookup(ctx context.Context, host string) ([]string, error)
	// Source returns the source IP address that this node uses to reach address.
	Source(address string) string
}

// SystemNetwork is the operating system's network.
type SystemNetwork struct{}

// keepAlive closes a connection a few seconds after the remote host disappears. Otherwise a reader,
// such as Raft in the middle of a snapshot, would wait for minutes.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: time.Second, Count: 5}

// Listen implements Network.
func (SystemNetwork) Listen(address string) (net.Listener, error) {
	ctx, cancel := context.WithTimeout(context.Background(), dnsTimeout)
	defer cancel()
	return (&net.ListenConfig{KeepAliveConfig: keepAlive}).Listen(ctx, "tcp", address)
}

// ListenPacket implements Network.
func (SystemNetwork) ListenPacket(address string) (net.PacketConn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), dnsTimeout)
	defer cancel()
	return (&net.ListenConfig{}).ListenPacket(ctx, "udp", address)
}

// Dial implements Network.
func (SystemNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{KeepAliveConfig: keepAlive}).DialContext(ctx, "tcp", address)
}

// Lookup implements Network.
func (SystemNetwork) Lookup(ctx context.Context, host string) ([]string, error) {
	return net.DefaultResolver.LookupHost(ctx, host)
}

// Source implements Network. It connects a UDP socket, which sends nothing. If there is no route to
// address, as in a container that reaches only its neighbours, it returns the machine's first external
// address.
func (SystemNetwork) Source(address string) string {
	conn, err := (&net.Dialer{}).DialContext(context.Background(), "udp", address)
	if err != nil {
		own, _ := net.InterfaceAddrs()
		return firstExternal(own)
	}
	defer conn.Close()
	host, _, _ := net.SplitHostPort(conn.LocalAddr().String())
	return host
}

// firstExternal returns the first address that other machines can reach, or "".
func firstExternal(own []net.Addr) string {
	for _, a := range own {
		if n, is := a.(*net.IPNet); is && n.IP.IsGlobalUnicast() {
			return n.IP.String()
		}
	}
	return ""
}

// shiftPort adds by to the port of address. See reply.Leader.
func shiftPort(address string, by int) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	n, err := strconv.Atoi(port)
	if err != nil || n < 1 || n+by < 1 || n+by > 65535 {
		return "", fmt.Errorf("%s: the port must be a number from 1 to 65534", address)
	}
	return net.JoinHostPort(host, strconv.Itoa(n+by)), nil
}
