package cluster

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

// machine simulates a host with quirks: its own /etc/hosts, a private address behind published ports,
// or no UDP.
type machine struct {
	Network
	hosts   map[string][]string // names that resolve differently on this machine
	private string              // the address that the machine sees as its own; "" for the real one
	aliases map[string]string   // maps additional addresses to the real ones
	tcpOnly bool                // only the first port is reachable from here, and only over TCP
}

func (m machine) Lookup(ctx context.Context, host string) ([]string, error) {
	if found := m.hosts[host]; found != nil {
		return found, nil
	}
	return m.Network.Lookup(ctx, host)
}

func (m machine) Source(address string) string {
	if host, _, _ := net.SplitHostPort(address); isLoopback(host) {
		return "127.0.0.1"
	}
	if m.private != "" {
		return m.private
	}
	return m.Network.Source(address)
}

func (m machine) Listen(address string) (net.Listener, error) {
	l, err := m.Network.Listen(address)
	if err == nil && strings.HasPrefix(address, ":") {
		l = wildcardListener{l, memoryAddr("[::]" + address)}
	}
	return l, err
}

// wildcardListener is a listener on all interfaces.
type wildcardListener struct {
	net.Listener
	address net.Addr
}

func (e wildcardListener) Addr() net.Addr { return e.address }

func (m machine) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address)
	switch {
	case host == m.private || isLoopback(host):
		host = m.Network.Source(address)
	case m.tcpOnly && port != "7946":
		<-ctx.Done()
		return nil, ctx.Err()
	case m.aliases[host] != "":
		host = m.aliases[host]
	}
	return m.Network.Dial(ctx, net.JoinHostPort(host, port))
}

func (m machine) ListenPacket(address string) (net.PacketConn, error) {
	socket, err := m.Network.ListenPacket(address)
	if m.tcpOnly {
		socket = deadEnd{socket}
	}
	return socket, err
}

// deadEnd is a socket that drops outgoing datagrams.
type deadEnd struct{ net.PacketConn }

func (deadEnd) WriteTo(p []byte, _ net.Addr) (int, error) { return len(p), nil }

// onMachines starts a, b and c in turn, each once the previous one is ready or waiting. Join lists all
// three by name.
func (w *testCluster) onMachines(change func(name string, m *machine, c *Config)) []*testNode {
	w.t.Helper()
	w.network.Names = map[string][]string{"a": {hostOf("a")}, "b": {hostOf("b")}, "c": {hostOf("c")}}
	var nodes []*testNode
	for _, name := range []string{"a", "b", "c"} {
		nodes = append(nodes, w.start(name, func(c *Config) {
			m := machine{Network: c.Network}
			c.Listen, c.Join, c.Expect = ":7946", []string{"a:7946", "b:7946", "c:7946"}, 0
			change(name, &m, c)
			c.Network = m
		}))
		pass(3 * time.Second)
	}
	w.ready(nodes...)
	return nodes
}

// connected checks that every node reaches every other and receives its news, and that the cluster
// survives losing the leader.
func (w *testCluster) connected(nodes ...*testNode) {
	w.t.Helper()
	pass(2 * gossipInterval)
	for _, n := range nodes {
		n.Handle("nothing", untilClosed)
		if err := n.Tell([]byte(n.config.Name)); err != nil {
			w.t.Fatal(err)
		}
	}
	pass(2 * gossipInterval)
	for _, n := range nodes {
		for _, m := range n.Members() {
			if m.Self {
				continue
			}
			if !m.Present || !m.Heard || string(m.News) != m.Name || m.Address != hostOf(m.Name)+":7946" {
				w.t.Errorf("%s sees %+v", n.config.Name, m)
			}
			conn, err := n.Dial(w.t.Context(), m.ID, "nothing")
			if err != nil {
				w.t.Fatalf("%s to %s: %v", n.config.Name, m.Name, err)
			}
			conn.Close()
		}
	}
	leader := w.leader(nodes...)
	leader.kill()
	others(leader, nodes...)[0].propose(w.t, "without the leader")
}

func TestAddresses(t *testing.T) {
	ownNameIsLoopback := func(name string, m *machine, _ *Config) { m.hosts = map[string][]string{name: {"127.0.1.1"}} }
	for name, change := range map[string]func(string, *machine, *Config){
		"own name is loopback": ownNameIsLoopback,
		"own name is loopback, and listened on": func(name string, m *machine, c *Config) {
			ownNameIsLoopback(name, m, c)
			c.Listen = name + ":7946"
		},
		"published ports":       func(_ string, m *machine, _ *Config) { m.private = "172.17.0.2" },
		"one published port":    func(_ string, m *machine, _ *Config) { m.private, m.tcpOnly = "172.17.0.2", true },
		"all private addresses": func(name string, m *machine, _ *Config) { m.private = fmt.Sprint("172.17.0.", name[0]) },
		"published ports, all join the first": func(_ string, m *machine, c *Config) {
			m.private, c.Join = "172.17.0.2", []string{"a:7946"}
		},
		"advertised by name": func(name string, m *machine, c *Config) {
			m.private, c.Advertise, c.Join = "172.17.0.2", name+":", []string{"a:7946"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, func(t *testing.T, w *testCluster) { w.connected(w.onMachines(change)...) })
		})
	}
}

func TestAddresses_Advertised(t *testing.T) {
	for advertise, want := range map[string]string{
		"": "10.0.0.1:7946", ":1234": "10.0.0.1:1234", "192.0.2.7:": "192.0.2.7:7946", "[fd00::7]:1234": "[fd00::7]:1234",
		"both:1234": "192.0.2.7:1234", "own:": "10.0.0.1:7946", "unknown:": "10.0.0.1:7946",
	} {
		inMemory(t, func(t *testing.T, w *testCluster) {
			hosts := map[string][]string{"both": {"fd00::7", "192.0.2.7"}, "own": {"127.0.1.1"}}
			a := w.start("a", func(c *Config) {
				c.Listen, c.Advertise, c.Join, c.Network = ":7946", advertise, []string{"own:7946"}, machine{Network: c.Network, hosts: hosts}
			})
			w.ready(a)
			if got := a.Members()[0].Address; got != want {
				t.Errorf("%q gives %s, want %s", advertise, got, want)
			}
		})
	}
}

// A machine with two addresses counts once, so two of three machines form a cluster and one does not.
func TestAddresses_TwoForEachMachine(t *testing.T) {
	for _, answers := range []bool{false, true} { // whether the second address answers
		inMemory(t, func(t *testing.T, w *testCluster) {
			m := machine{hosts: map[string][]string{}, aliases: map[string]string{}}
			for _, name := range []string{"a", "b", "c"} {
				m.hosts[name] = []string{"fd00::" + name, hostOf(name)}
				if answers {
					m.aliases["fd00::"+name] = hostOf(name)
				}
			}
			with := func(c *Config) {
				m.Network = c.Network
				c.Join, c.Expect, c.Network = []string{"a:7946", "b:7946", "c:7946"}, 0, m
			}
			a := w.start("a", with)
			if pass(20 * time.Second); a.Status().Cluster != "" {
				t.Error("one of three forms a cluster")
			}
			w.ready(a, w.start("b", with))
		})
	}
}

// A node that moves to another machine while the others are running is found at its new address.
func TestAddresses_NodeMoves(t *testing.T) {
	inMemory(t, func(t *testing.T, w *testCluster) {
		a, b, c := w.three()
		c.kill()
		c = w.start("c", func(c *Config) { c.Listen, c.Network = "10.0.0.9:7946", w.network.Host("10.0.0.9") })
		w.ready(c)
		w.same(a, b, c)
	})
}

// The address used for a node changes only to a better one, because every change is written to disk.
func TestContacts_DetourIsStable(t *testing.T) {
	var s contacts
	peer := introduction{ID: "b", Address: "private:1"}
	for _, step := range []struct {
		meeting
		detour string
	}{
		{meeting{dialled: "v4:1"}, "v4:1"},
		{meeting{dialled: "v6:1"}, "v4:1"},
		{meeting{remote: memoryAddr("gateway:50000")}, "v4:1"},
		{meeting{dialled: "v6:1", sought: true}, "v6:1"},
		{meeting{dialled: "private:1"}, ""},
		{meeting{dialled: "v4:1", sought: true}, ""},
	} {
		if s.met(peer, step.meeting); s.of("b").detour() != step.detour {
			t.Errorf("after %+v: %+v", step.meeting, s.of("b"))
		}
	}
}
