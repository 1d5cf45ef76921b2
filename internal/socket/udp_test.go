package socket

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// listenUDP returns a socket on ip, or on all addresses if ip is empty, and its port.
func listenUDP(t *testing.T, ip string) (net.PacketConn, int) {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(ip)})
	if err != nil && ip == "::1" {
		t.Skip("no IPv6:", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	return QuietUDP(conn), conn.LocalAddr().(*net.UDPAddr).Port
}

func TestQuietUDP_CarriesDataAndSender(t *testing.T) {
	for _, ips := range [][2]string{{"127.0.0.1", "127.0.0.1"}, {"127.0.0.1", ""}, {"::1", "::1"}, {"::1", ""}} {
		t.Run(ips[0]+","+ips[1], func(t *testing.T) {
			a, portA := listenUDP(t, ips[0])
			b, portB := listenUDP(t, ips[1])
			ip := net.ParseIP(ips[0])
			address := map[net.PacketConn]*net.UDPAddr{a: {IP: ip, Port: portA}, b: {IP: ip, Port: portB}}
			for _, want := range []string{"ping", "ack", "", "last"} {
				n, err := a.WriteTo([]byte(want), address[b])
				if err != nil || n != len(want) {
					t.Fatalf("sent %d bytes of %q: %v", n, want, err)
				}
				got := make([]byte, 16)
				n, from, err := b.ReadFrom(got)
				if err != nil || string(got[:n]) != want || from.String() != address[a].String() {
					t.Fatalf("got %q from %v, %v; want %q from %v", got[:n], from, err, want, address[a])
				}
				a, b = b, a
			}
		})
	}
}

func TestQuietUDP_FailsLikePackageNet(t *testing.T) {
	conn, _ := listenUDP(t, "127.0.0.1")
	_, err := conn.WriteTo(make([]byte, 1<<16), conn.LocalAddr())
	if !errors.Is(err, syscall.EMSGSIZE) {
		t.Errorf("an oversized datagram: %v", err)
	}
	fails := func(want error) {
		t.Helper()
		_, _, read := conn.ReadFrom([]byte{0})
		_, write := conn.WriteTo([]byte{0}, conn.LocalAddr())
		if !errors.Is(read, want) || !errors.Is(write, want) {
			t.Errorf("got %v and %v; want %v", read, write, want)
		}
	}
	_ = conn.SetDeadline(time.Now().Add(time.Millisecond))
	fails(os.ErrDeadlineExceeded)
	_ = conn.Close()
	fails(net.ErrClosed)
}
