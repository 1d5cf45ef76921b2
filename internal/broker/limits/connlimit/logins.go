package connlimit

import (
	"errors"
	"net"
	"slices"
	"sync"

	"amqpd/internal/auth"
	"amqpd/internal/plumbing/socket"
)

// Attempts holds the number of login attempts with one protocol.
type Attempts struct {
	Protocol          string
	Succeeded, Failed uint64
}

// Logins counts login attempts by protocol.
type Logins struct {
	mu     sync.Mutex
	counts []Attempts // guarded by mu
}

// Note counts a login attempt whose result was err, unless the node was too busy to check it.
func (l *Logins) Note(protocol string, err error) {
	if errors.Is(err, auth.ErrBusy) {
		return
	}
	if protocol == "amqp" {
		protocol = "amqp091" // the label in RabbitMQ's metrics
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.begin()
	i := slices.IndexFunc(l.counts, func(c Attempts) bool { return c.Protocol == protocol })
	if i < 0 {
		i, l.counts = len(l.counts), append(l.counts, Attempts{Protocol: protocol})
	}
	if err != nil {
		l.counts[i].Failed++
	} else {
		l.counts[i].Succeeded++
	}
}

// begin lists the protocols that are shown even without an attempt. REQUIRES mu.
func (l *Logins) begin() {
	if l.counts == nil {
		l.counts = []Attempts{{Protocol: "amqp091"}, {Protocol: "http"}}
	}
}

// All returns the attempts so far.
func (l *Logins) All() []Attempts {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.begin()
	return slices.Clone(l.counts)
}

// PeerIP returns the client's IP address, or nil. If a proxy reports a loopback address, the client is
// local to the proxy and not necessarily to this machine, so the proxy's own address is used.
func PeerIP(nc net.Conn) net.IP {
	nc = socket.Plain(nc)
	a, _ := nc.RemoteAddr().(*net.TCPAddr)
	if proxied, is := nc.(interface{ ProxyAddr() *net.TCPAddr }); is && (a == nil || a.IP.IsLoopback()) {
		a = proxied.ProxyAddr()
	}
	if a == nil {
		return nil
	}
	return a.IP
}
