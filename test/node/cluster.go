package node

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	"amqpd/test/internal/system"
)

// Cluster is a cluster of amqpd processes. Each node has its own Host, and keeps its addresses across restarts.
type Cluster struct {
	Nodes []*Node

	t      testing.TB
	binary *Binary
	hosts  []Host
	first  []int // the first port of each host's range
	shared int   // that of the hosts with an address of their own
	flags  []string
}

// Host is where a node of a cluster runs.
type Host struct {
	Address string   // an IP address
	Enter   []string // command prefix that runs a program on the host; empty for localhost
}

// Secret is the cluster secret of every test cluster.
const Secret = "known to all nodes of the test"

// Port offsets from Cluster.first. A node of release 0.9.0 also opens the port after its gossip port.
const (
	gossipPort = iota
	_
	amqpPort
	httpPort
	metricsPort
	pprofPort
	ports
)

// StartCluster starts n nodes with empty data directories and the flags given, and waits until all
// are ready.
func (b *Binary) StartCluster(t testing.TB, n int, flags ...string) *Cluster {
	t.Helper()
	return b.StartClusterOn(t, Loopback(n), flags...)
}

// Loopback returns n hosts on loopback addresses, which differ if the system has more than one.
func Loopback(n int) []Host {
	var hosts []Host
	for i := range n {
		if !system.HasLoopbackRange() {
			i = 0
		}
		hosts = append(hosts, Host{Address: fmt.Sprintf("127.0.0.%d", i+1)})
	}
	return hosts
}

// StartClusterOn is StartCluster with one node on each host.
func (b *Binary) StartClusterOn(t testing.TB, hosts []Host, flags ...string) *Cluster {
	t.Helper()
	c := b.NewCluster(t, hosts, flags...)
	for range hosts {
		c.Add(t.TempDir(), "--cluster-expect", strconv.Itoa(len(hosts))).Launch()
	}
	for _, n := range c.Nodes {
		n.AwaitReady()
	}
	return c
}

// NewCluster returns a cluster without nodes. Every node added with Add gets the given flags.
func (b *Binary) NewCluster(t testing.TB, hosts []Host, flags ...string) *Cluster {
	t.Helper()
	c := &Cluster{t: t, binary: b, shared: FreePorts(t, hosts), flags: flags}
	for _, h := range hosts {
		c.addHost(h)
	}
	return c
}

// addHost gives a host the same ports as the others, unless one of them has its address.
func (c *Cluster) addHost(h Host) {
	first := c.shared
	if slices.ContainsFunc(c.hosts, func(other Host) bool { return other.Address == h.Address }) {
		first = FreePorts(c.t, []Host{h})
	}
	c.hosts, c.first = append(c.hosts, h), append(c.first, first)
}

// Add adds a node on the next host. The caller must start the node.
func (c *Cluster) Add(data string, flags ...string) *Node {
	c.t.Helper()
	i := len(c.Nodes)
	if i == len(c.hosts) {
		c.addHost(Loopback(i + 1)[i])
	}
	host := c.hosts[i]
	n := c.binary.node(c.t, data, append(c.flags[:len(c.flags):len(c.flags)], flags...)...)
	at := func(port int) string { return net.JoinHostPort(host.Address, strconv.Itoa(c.first[i]+port)) }
	n.enter = host.Enter
	n.listen = []string{
		"--node-name", fmt.Sprintf("amqpd@n%d", i+1), "--cluster-secret", Secret,
		"--cluster-listen", at(gossipPort), "--cluster-join", c.Join(),
		"--amqp-listen", at(amqpPort), "--http-listen", at(httpPort), "--metrics-listen", at(metricsPort), "--pprof-listen", at(pprofPort),
	}
	c.Nodes = append(c.Nodes, n)
	return n
}

// Join returns the value of --cluster-join: the gossip addresses of all hosts.
func (c *Cluster) Join() string {
	var all []string
	for i, h := range c.hosts {
		all = append(all, net.JoinHostPort(h.Address, strconv.Itoa(c.first[i]+gossipPort)))
	}
	return strings.Join(all, ",")
}

// FreePorts returns the first of six consecutive ports that are free on all hosts. The ports are
// reserved for the test until it ends, even while no node listens on them. They are below the
// ephemeral port range.
func FreePorts(t testing.TB, hosts []Host) int {
	t.Helper()
	for range 100 {
		first := 20000 + ports*rand.IntN(12000/ports)
		// No node uses the last port for UDP, so that locks the range against other tests.
		own, err := net.ListenPacket("udp", fmt.Sprint("127.0.0.1:", first+ports-1))
		if err != nil {
			continue
		}
		if portsAreFree(first, hosts) {
			t.Cleanup(func() { own.Close() })
			return first
		}
		own.Close()
	}
	t.Fatal("no range of consecutive ports is free")
	return 0
}

func portsAreFree(first int, hosts []Host) bool {
	for _, h := range hosts {
		for port := first; port < first+ports && len(h.Enter) == 0; port++ {
			l, err := net.Listen("tcp", net.JoinHostPort(h.Address, strconv.Itoa(port)))
			if err != nil {
				return false
			}
			l.Close()
		}
	}
	return true
}

// KillAll kills all nodes and starts them again.
func KillAll[N interface {
	Kill()
	Launch()
	AwaitReady()
}](nodes []N) {
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		n.Launch()
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
}
