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
