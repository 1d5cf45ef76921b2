package network

import (
	"math/rand/v2"
	"net/netip"
	"runtime/debug"
	"slices"
	"syscall"
	"time"
)

const (
	// probeInterval is how often connections look at the state of their link.
	probeInterval = 200 * time.Millisecond
	// keepAliveTimeout ends a connection whose link stays down, as the keepalive of package cluster does.
	keepAliveTimeout = 10 * time.Second
)

// Network is a set of hosts. The first is that of the clients, whose links are never slow.
type Network struct {
	// Digest covers the time, sender and size of every write. Runs with the same digest are the same.
	Digest uint64

	hosts []*Host
	conns []*conn // the open ends
	began time.Time
	dials int // since the last probe
}

// New returns a network and the host of its clients.
func New() (*Network, *Host) {
	n := &Network{began: time.Now()}
	go n.probe()
	return n, n.Add()
}

// Add returns a new host. The last byte of its address is its number.
func (n *Network) Add() *Host {
	h := &Host{
		IP: netip.AddrFrom4([4]byte{127, 0, 1, byte(len(n.hosts))}), network: n,
		cuts: map[netip.Addr]int{}, listeners: map[uint16]*listener{}, sockets: map[uint16]*socket{},
	}
	n.hosts = append(n.hosts, h)
	return h
}

// find returns the host and port of an address.
func (n *Network) find(address string) (*Host, uint16, error) {
	a, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, 0, err
	}
	for _, h := range n.hosts {
		if h.IP == a.Addr().Unmap() {
			return h, a.Port(), nil
		}
	}
	return nil, 0, syscall.EHOSTUNREACH
}

// now is the clock of this package. Unlike a time.Time, it is the same in all processes.
func (n *Network) now() time.Duration { return time.Since(n.began) }

func (n *Network) betweenNodes(a, b *Host) bool { return a != b && a != n.hosts[0] && b != n.hosts[0] }

// latency returns the time that one packet takes.
func (n *Network) latency(from, to *Host) time.Duration {
	d := 100*time.Microsecond + rand.N(300*time.Microsecond)
	if n.betweenNodes(from, to) {
		d += from.Delay + to.Delay
	}
	return d
}

// countDial panics if something dials in a loop without a pause.
func (n *Network) countDial(address string) {
	n.dials++
	if n.dials > 5000 {
		debug.SetTraceback("all")
		panic("a busy loop dials " + address)
	}
}

// probe ends the connections whose link stays down, and resumes those whose link is back.
func (n *Network) probe() {
	for range time.Tick(probeInterval) {
		n.dials = 0
		n.conns = slices.DeleteFunc(n.conns, func(c *conn) bool { return c.err != nil })
		for _, c := range n.conns {
			if !c.host.Reaches(c.peer.host) || !c.peer.host.Reaches(c.host) {
				c.silence += probeInterval
			} else {
				c.silence = 0
			}
			switch {
			case c.silence >= keepAliveTimeout:
				c.abort(syscall.ETIMEDOUT)
			case len(c.input) > 0:
				c.schedule()
			}
		}
	}
}
