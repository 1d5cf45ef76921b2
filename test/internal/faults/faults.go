// Package faults makes the nodes of a cluster and the links between them fail, and repairs them.
package faults

import (
	"syscall"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Node is a broker's process, of amqpd or of RabbitMQ.
type Node interface {
	Launch()
	AwaitReady()
	Restart()
	Kill() // SIGKILL
	Stop() // SIGTERM
	Pid() int
}

// Cluster injects faults, which last until Heal. Its methods take indexes of Nodes.
type Cluster[N Node] struct {
	Hosts   []node.Host
	Nodes   []N           // the test starts them on Hosts, in that order
	Network *node.Network // nil if links cannot be cut
	Outside string        // an IP address of the test that every node reaches, even while it is cut off

	t       testing.TB
	repairs []func()
}

// OnLoopback returns a cluster with n hosts whose links cannot be cut.
func OnLoopback[N Node](t testing.TB, n int) *Cluster[N] {
	return &Cluster[N]{t: t, Hosts: node.Loopback(n), Outside: "127.0.0.1"}
}

// OnNetwork returns a cluster with n hosts in network namespaces. Without the right to make those, it is OnLoopback.
func OnNetwork[N Node](t testing.TB, n int) *Cluster[N] {
	t.Helper()
	network, err := node.NewNetwork(t, n)
	if err != nil {
		t.Logf("no links will be cut: %v", err)
		return OnLoopback[N](t, n)
	}
	return &Cluster[N]{t: t, Hosts: network.Hosts, Network: network, Outside: network.Gateway}
}

// OnHeal adds the repair of a fault that the test has injected itself.
func (c *Cluster[N]) OnHeal(repair func()) { c.repairs = append(c.repairs, repair) }

// Heal ends all faults, and waits until the nodes that were down are ready.
func (c *Cluster[N]) Heal() {
	c.t.Helper()
	for _, repair := range c.repairs {
		repair()
	}
	c.repairs = nil
}

// Kill ends a node with SIGKILL.
func (c *Cluster[N]) Kill(i int) {
	c.Nodes[i].Kill()
	c.OnHeal(c.Nodes[i].Restart)
}

// Stop ends a node with SIGTERM.
func (c *Cluster[N]) Stop(i int) {
	c.Nodes[i].Stop()
	c.OnHeal(c.Nodes[i].Restart)
}

// Freeze suspends a node with SIGSTOP.
func (c *Cluster[N]) Freeze(i int) {
	pid := c.Nodes[i].Pid()
	must.OK(c.t, syscall.Kill(pid, syscall.SIGSTOP))
	c.OnHeal(func() { must.OK(c.t, syscall.Kill(pid, syscall.SIGCONT)) })
}

// Cut silently drops all packets from one node to another. It needs a Network.
func (c *Cluster[N]) Cut(from, to int) {
	c.Network.Cut(from, to)
	c.OnHeal(c.Network.Mend)
}

// CutOff isolates a node from all others. It needs a Network.
func (c *Cluster[N]) CutOff(i int) {
	c.Network.CutOff(i)
	c.OnHeal(c.Network.Mend)
}
