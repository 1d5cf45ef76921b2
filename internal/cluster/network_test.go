package cluster

import (
	"net"
	"testing"
)

func TestFirstExternal(t *testing.T) {
	address := func(text string) net.Addr {
		ip, n, err := net.ParseCIDR(text)
		if err != nil {
			t.Fatal(err)
		}
		return &net.IPNet{IP: ip, Mask: n.Mask}
	}
	own := []net.Addr{address("127.0.0.1/8"), address("::1/128"), address("fe80::1/64")}
	if got := firstExternal(own); got != "" {
		t.Errorf("%s is not an external address", got)
	}
	if got := firstExternal(append(own, address("172.18.0.2/16"), address("10.0.0.1/8"))); got != "172.18.0.2" {
		t.Errorf("got %q", got)
	}
}
