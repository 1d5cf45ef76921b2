package broker

import (
	"testing"

	"amqpd/internal/broker/limits/connlimit"
	"amqpd/internal/broker/peers/peer"
)

// Relays and requests share one connection per service.
func TestShared_ConnectionsDoNotGrowWithClients(t *testing.T) {
	t.Parallel()
	const clients, want = 10, 2
	nodes := new(testCluster).settle(t, 2)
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
		if _, err := peer.Ask[connlimit.Counts](nodes[1].node, nodes[0].node.ID(), connlimit.Service, testTimeout, connlimit.Client{}); err != nil {
			t.Fatal(err)
		}
		k.bye()
	}
	if got := accepted() - before; got != want {
		t.Errorf("%d connections, want %d", got, want)
	}
}

// The relays of other nodes' clients do not use up a node's share of file descriptors.
func TestShared_StreamsAreNoSockets(t *testing.T) {
	t.Parallel()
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

// The first relays to a node have their own connections, and a later one takes the place of one that has ended.
func TestShared_FirstRelaysHaveOwnConnections(t *testing.T) {
	t.Parallel()
	nodes := new(testCluster).settle(t, 2)
	own := &nodes[1].peers.ownRelays
	for range peer.MaxOwnRelays {
		own.Release(nodes[0].node.ID())
	}
	declareOn(t, nodes[0], "q")
	r := &nodes[0].registry
	has := func(conns, sockets int) func() bool {
		return func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return len(r.conns) == conns && r.sockets() == sockets
		}
	}
	eventually(t, "the declaring client has left", has(0, 0))
	first := dial(t, nodes[1]).guest()
	first.consume(1, "q", false)
	for range peer.MaxOwnRelays + 1 {
		dial(t, nodes[1]).guest().consume(1, "q", false)
	}
	eventually(t, "two relays share a connection", has(peer.MaxOwnRelays+2, peer.MaxOwnRelays))
	first.bye()
	eventually(t, "the first relay's place is free", func() bool {
		free := own.Take(nodes[0].node.ID())
		if free {
			own.Release(nodes[0].node.ID())
		}
		return free
	})
	dial(t, nodes[1]).guest().consume(1, "q", false)
	eventually(t, "the new relay has its own connection", has(peer.MaxOwnRelays+2, peer.MaxOwnRelays))
}
