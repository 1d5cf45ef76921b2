package broker

import "testing"

// Relays and requests share one connection per service, unless a node is of an earlier release.
func TestShared_ConnectionsDoNotGrowWithClients(t *testing.T) {
	const clients = 10
	for on, want := range map[bool]int{true: 2, false: 2 * clients} {
		nodes := new(testCluster).settle(t, 2)
		if !on {
			nodes[1].peers.features.Store(0)
		}
		declareOn(t, nodes[0], "q")
		home := nodes[0].cluster.(*testNode)
		accepted := func() int {
			home.mu.Lock()
			defer home.mu.Unlock()
			return len(home.conns)
		}
		before := accepted()
		for range clients {
			k := dial(t, nodes[1]).guest()
			k.consume(1, "q", false)
			if _, err := ask[openCounts](nodes[1], nodes[0].id, serviceOpenCounts, testTimeout, clientOf{}); err != nil {
				t.Fatal(err)
			}
			k.bye()
		}
		if got := accepted() - before; got != want {
			t.Errorf("shared: %t: %d connections, want %d", on, got, want)
		}
	}
}

// The relays of other nodes' clients do not use up a node's share of file descriptors.
func TestShared_StreamsAreNoSockets(t *testing.T) {
	nodes := new(testCluster).settle(t, 2)
	dial(t, nodes[0]).guest().durable(1, "q", nil)
	k := dial(t, nodes[1]).guest()
	k.consume(1, "q", false)
	r := &nodes[0].registry
	count := func() (conns, sockets int) {
		r.mu.Lock()
		defer r.mu.Unlock()
		return len(r.conns), r.sockets()
	}
	if conns, sockets := count(); conns != 2 || sockets != 1 {
		t.Errorf("%d connections on %d sockets, want 2 on 1", conns, sockets)
	}
	k.bye()
	eventually(t, "the relay ends", func() bool { conns, sockets := count(); return conns == 1 && sockets == 1 })
}
