package broker

import (
	"net"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
)

func TestTableCluster_CommitReachesAllNodes(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	for i, b := range nodes {
		d, value := newDevice(t, b, "/", "one"), b.NodeName()
		d.retain("a", value, "b", value, "b", "")
		d.setState(value, time.Time{})
		for _, other := range nodes {
			if n := tableSize(other); n != 3 {
				t.Fatalf("after commit %d, %s has %d entries", i, other.NodeName(), n)
			}
			d := newDevice(t, other, "/", "one")
			d.sees("", "a="+value)
			d.hasState(value)
		}
	}
}

// A subscriber on another node never gets an older value than one that was routed before it subscribed.
// A read waits at most a second for another node, so the test needs a clock that a slow disk does not advance.
func TestTableCluster_ReadSeesUncommittedWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { <-time.After(time.Minute) }) // the timers of gossip outlive the nodes
		network := cluster.NewMemoryNetwork()
		network.Delay = time.Millisecond
		start := func(host string, expect int) *Broker {
			join := func(config cluster.Config) (Cluster, error) {
				config.Listen, config.Network, config.Secret, config.Expect = host+":25672", network.Host(host), "secret", expect
				config.Join = []string{"10.0.0.1:25672"}
				return cluster.Start(config)
			}
			b, err := Open(Options{NodeName: host, DataDir: t.TempDir(), PasswordHashing: meta.HashSHA256, LoopbackUsers: []string{}, Join: join})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { halt(t, b) })
			return b
		}
		first, second := start("10.0.0.1", 1), start("10.0.0.2", 2)
		publisher, subscriber := newDevice(t, first, "/", "one"), newDevice(t, second, "/", "two")
		for i := range 200 {
			publisher.must(func(x protocol.Table) error { return x.Retain(onTopic("a", strconv.Itoa(i))) })
			subscriber.sees("", "a="+strconv.Itoa(i))
		}
	})
}

// The entries outlive a rolling restart in which every node comes back with an empty disk.
func TestTableCluster_AllDisksAreReplaced(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	newDevice(t, nodes[0], "/", "one").retain("a", "1")
	for i, old := range nodes {
		halt(t, old)
		newDevice(t, w.open(t, "amqpd@new"+strconv.Itoa(i), t.TempDir()), "/", "one").sees("", "a=1")
	}
}

// The end of a connection commits its writes.
func TestTableCluster_EndOfAConnection(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	d := newDevice(t, nodes[0], "/", "one")
	d.must(func(x protocol.Table) error { return x.SetState([]byte("last"), time.Time{}) })
	d.k.bye()
	if tableSize(nodes[1]) != 1 {
		t.Fatal("the other node lacks the state")
	}
}

// A node that was down, and one with an empty disk, answer only when they have caught up.
func TestTableCluster_ReturningAndNewNodes(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 3)
	addVhost(t, nodes[0], "v")
	d := newDevice(t, nodes[0], "/", "one")
	d.retain("changed", "1", "deleted", "1", "kept", "1")
	newDevice(t, nodes[0], "v", "one").retain("old", "1")
	halt(t, nodes[2])
	d.retain("changed", "2", "deleted", "", "new", "2")
	d.setState("state", time.Time{})
	put(t, nodes[0], meta.DeleteVhost{Name: "v"})
	addVhost(t, nodes[0], "v")
	nodes[2] = w.open(t, "amqpd@3", nodes[2].initial.DataDir)
	nodes = append(nodes, w.open(t, "amqpd@4", t.TempDir()))
	for _, b := range []*Broker{nodes[2], nodes[3], nodes[0]} {
		d := newDevice(t, b, "/", "one")
		d.sees("", "changed=2 kept=1 new=2")
		d.hasState("state")
		newDevice(t, b, "v", "one").sees("", "")
	}
}

// frozenConn is a connection of a node that reads only while gate is not locked.
type frozenConn struct {
	net.Conn
	gate *sync.RWMutex
}

func (c frozenConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.gate.RLock()
	defer c.gate.RUnlock()
	return n, err
}

func TestTableCluster_FrozenNodeDelaysOneCommit(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	var gate sync.RWMutex
	frozen := nodes[2]
	intercept(frozen, "table", func(_ cluster.Peer, c net.Conn) net.Conn { return frozenConn{c, &gate} })
	d := newDevice(t, nodes[0], "/", "one")
	d.retain("a", "1")
	waitsFor := func() bool { return nodes[0].RetainedTotals().Lagging == 0 }
	eventually(t, "commits wait for all nodes", waitsFor)
	gate.Lock()
	began := time.Now()
	if d.retain("a", "2"); time.Since(began) < time.Second {
		t.Error("the commit has not waited")
	}
	if waitsFor() {
		t.Error("the next commit would wait again")
	}
	d.retain("a", "3", "b", "4")
	gate.Unlock()
	eventually(t, "commits wait for the node again", func() bool {
		d.retain("b", "4") // only a quick request ends the lag, and on a slow disk the last one of the backlog is not
		return waitsFor()
	})
	d.retain("c", "5")
	newDevice(t, frozen, "/", "one").sees("", "a=3 b=4 c=5")
}

// A write that reached only some nodes before its own went down reaches the others through those.
func TestTableCluster_WriteOfADeadNodeSpreads(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	deaf := nodes[2]
	intercept(deaf, "table", func(p cluster.Peer, c net.Conn) net.Conn {
		if p.ID == nodes[0].node.ID() {
			return nil
		}
		return c
	})
	newDevice(t, nodes[1], "/", "one").retain("a", "1")
	newDevice(t, nodes[0], "/", "one").retain("b", "2")
	halt(t, nodes[0])
	eventually(t, "the write has spread", func() bool { return tableSize(deaf) == 2 })
}

func TestTableCluster_WillIsPublishedOnce(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 3)
	k := watching(t, nodes[2], "wills", "#")
	once := func(body string) {
		t.Helper()
		if m := k.awaitGet(1, "wills"); m.body != body {
			t.Fatalf("got %+v", m)
		}
		eventually(t, "the will is deleted", func() bool {
			return nodes[1].RetainedTotals().Wills+nodes[2].RetainedTotals().Wills == 0
		})
		if m, again := k.get(1, "wills", true); again {
			t.Fatalf("got %+v", m)
		}
		newDevice(t, nodes[1], "/", "two").sees("", "will="+body)
	}
	d := newDevice(t, nodes[0], "/", "one")
	d.delayWill(onTopic("will", "by its node"), 10*time.Millisecond)
	once("by its node")
	d.delayWill(onTopic("will", "by another"), time.Second)
	halt(t, nodes[0])
	once("by another")
}

// A will waits for a queue whose node is down, and the other queues get it only once.
func TestTableCluster_WillWaitsForAQueue(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	nodes := w.settle(t, 2)
	near := watching(t, nodes[0], "near", "#")
	watching(t, nodes[1], "far", "#")
	halt(t, nodes[1])
	newDevice(t, nodes[0], "/", "one").delayWill(onTopic("will", "1"), 0)
	near.awaitGet(1, "near")
	back := w.open(t, "amqpd@2", nodes[1].initial.DataDir)
	dial(t, back).guest().awaitGet(1, "far")
	eventually(t, "the will is deleted", func() bool { return nodes[0].RetainedTotals().Wills == 0 })
	if m, again := near.get(1, "near", true); again {
		t.Fatalf("got %+v", m)
	}
}
