package broker

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"amqpd/protocol"
)

// Listener is an address that the node listens on, for views.
type Listener struct {
	Protocol string // "amqp", "amqp/ssl", "http", "https", "http/prometheus", "clustering"
	Host     string
	Port     int
}

// listenerProtocol returns the protocol name under which l is listed. A listener with a Protocol
// method names itself, for example "amqp/ssl".
func listenerProtocol(l net.Listener, p protocol.Protocol) string {
	if named, ok := l.(interface{ Protocol() string }); ok {
		return named.Protocol()
	}
	return p.Name
}

// Announce shows an address among the node's listeners: one on which something else than AMQP is served,
// or one that Serve is about to get.
func (b *Broker) Announce(protocol string, a net.Addr) {
	l := Listener{Protocol: protocol}
	l.Host, l.Port = hostPort(a)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.announced = append(b.announced, l)
}

// Listeners lists where the node listens, by protocol and port.
func (b *Broker) Listeners() []Listener {
	b.mu.Lock()
	list := slices.Clone(b.announced)
	for l, name := range b.listeners {
		v := Listener{Protocol: name}
		v.Host, v.Port = hostPort(l.Addr())
		list = append(list, v)
	}
	b.mu.Unlock()
	slices.SortFunc(list, func(x, y Listener) int {
		if c := strings.Compare(x.Protocol, y.Protocol); c != 0 {
			return c
		}
		return cmp.Or(x.Port-y.Port, strings.Compare(x.Host, y.Host))
	})
	return slices.Compact(list)
}

// Withdraw takes back what Announce has shown of an address that is no longer served.
func (b *Broker) Withdraw(a net.Addr) {
	host, port := hostPort(a)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.announced = slices.DeleteFunc(b.announced, func(l Listener) bool { return l.Host == host && l.Port == port })
}
