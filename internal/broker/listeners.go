package broker

import (
	"cmp"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/broker/stats/procstat"
	"amqpd/internal/plumbing/socket"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp091"
	"amqpd/internal/protocol/refusal"
)

// Listener is an address that the node listens on, as shown in views.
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

// Announce adds an address to the node's list of listeners. It is for addresses that the broker does
// not serve itself, or not yet.
func (b *Broker) Announce(protocol string, a net.Addr) {
	l := Listener{Protocol: protocol}
	l.Host, l.Port = hostPort(a)
	b.registry.mu.Lock()
	defer b.registry.mu.Unlock()
	b.registry.announced = append(b.registry.announced, l)
}

// Listeners lists the node's listeners, sorted by protocol and port.
func (b *Broker) Listeners() []Listener {
	b.registry.mu.Lock()
	list := slices.Clone(b.registry.announced)
	for l, name := range b.registry.listeners {
		if socket.IsAnnounced(l) {
			continue
		}
		v := Listener{Protocol: name}
		v.Host, v.Port = hostPort(l.Addr())
		list = append(list, v)
	}
	b.registry.mu.Unlock()
	slices.SortFunc(list, func(x, y Listener) int {
		if c := strings.Compare(x.Protocol, y.Protocol); c != 0 {
			return c
		}
		return cmp.Or(x.Port-y.Port, strings.Compare(x.Host, y.Host))
	})
	return slices.Compact(list)
}

// Withdraw removes an address that Announce added.
func (b *Broker) Withdraw(a net.Addr) {
	host, port := hostPort(a)
	b.registry.mu.Lock()
	defer b.registry.mu.Unlock()
	b.registry.announced = slices.DeleteFunc(b.registry.announced, func(l Listener) bool { return l.Host == host && l.Port == port })
}

// Serve is ServeProtocol for AMQP 0-9-1.
func (b *Broker) Serve(l net.Listener) error { return b.ServeProtocol(l, amqp091.Protocol()) }

// ServeProtocol accepts clients of protocol p until the listener is closed, by Stop or by its owner.
// It returns nil after Stop.
func (b *Broker) ServeProtocol(l net.Listener, p protocol.Protocol) error {
	b.registry.mu.Lock()
	if b.registry.stopping {
		b.registry.mu.Unlock()
		return l.Close()
	}
	b.registry.listeners[l] = listenerProtocol(l, p)
	b.registry.mu.Unlock()
	socket.PrepareYield()
	for {
		b.awaitRoom(p.Name)
		nc, err := l.Accept()
		if err == nil {
			b.start(nc, p)
			continue
		}
		b.registry.mu.Lock()
		ended := b.registry.stopping || errors.Is(err, net.ErrClosed)
		if ended {
			delete(b.registry.listeners, l)
		}
		b.registry.mu.Unlock()
		if ended {
			return nil
		}
		b.log.Error("accept failed", slog.Any("error", err))
		time.Sleep(acceptPause)
	}
}

// awaitRoom blocks while connections use their whole share of the file descriptors, so that the store
// never runs out. New connections wait in the listen backlog meanwhile.
func (b *Broker) awaitRoom(protocol string) {
	for told := false; ; told = true {
		most := procstat.MaxSockets(procstat.DescriptorLimit())
		b.registry.mu.Lock()
		full := !b.registry.stopping && most > 0 && b.registry.sockets() >= most
		b.registry.mu.Unlock()
		if !full {
			return
		}
		if !told {
			b.log.Warn("file descriptor limit reached: new connections wait until others close", slog.Int("connections", most))
			b.Refusals().Add(refusal.Client{Protocol: protocol}, refusal.New(refusal.Busy, "the file descriptor limit is reached, so new connections wait"))
		}
		time.Sleep(acceptPause)
	}
}

// acceptPause is the wait for free file descriptors before the next accept.
const acceptPause = 100 * time.Millisecond

// start lists a new connection and starts its reader.
func (b *Broker) start(nc net.Conn, p protocol.Protocol) {
	b.registry.mu.Lock()
	defer b.registry.mu.Unlock()
	if b.registry.stopping {
		_ = nc.Close()
		return
	}
	c := newConn(b, nc, p)
	b.registry.add(c)
	b.life.readers.Go(c.serve)
}

// forget removes a closed connection from the list.
func (b *Broker) forget(c *conn) {
	b.registry.mu.Lock()
	defer b.registry.mu.Unlock()
	if _, shared := c.nc.(wire.SharedStream); shared {
		b.registry.streams--
	}
	delete(b.registry.conns, c)
	b.registry.countEntered(c, -1)
}

// add lists a connection. REQUIRES mu.
func (r *registry) add(c *conn) {
	if _, shared := c.nc.(wire.SharedStream); shared {
		r.streams++
	}
	r.conns[c] = struct{}{}
}

// sockets returns the number of connections that use a file descriptor. REQUIRES mu.
func (r *registry) sockets() int { return len(r.conns) - r.streams }
