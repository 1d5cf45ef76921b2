package streams

import (
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/node"
)

// A node without a replica publishes, reads, takes turns in a group and asks for offsets through a leader of another version.
func TestMixedVersions(t *testing.T) {
	mixed.BothWays(t, amqpd, 4, listen, func(t *testing.T, nodes []*node.Node) {
		const count = 1000
		home, far := addressOf(t, nodes[0], "amqpd@n1"), addressOf(t, nodes[1], "amqpd@n2")
		dial(t, home).call(create, "alone", uint32(2), "queue-leader-locator", "client-local", "initial-cluster-size", "1")
		if text := string(nodes[0].Ask("GET", "/api/queues/%2F/alone?columns=members", "")); text != `{"members":["amqpd@n1"]}` {
			t.Fatal("the replicas are", text)
		}
		c := dial(t, far)
		c.call(declarePublisher, uint8(0), "producer", "alone")
		c.fill(newBatch(100, 300), 0, count, 100)
		if last := be.Uint64(c.call(querySequence, "producer", "alone")); last != count-1 {
			t.Fatalf("the sequence is %d", last)
		}
		c.call(streamStats, "alone")
		c.subscribeAt("alone")
		c.read(0, count)

		var members []*client
		for _, address := range []string{far, home, far} {
			m := dial(t, address)
			m.subscribeAt("alone", "single-active-consumer", "true", "name", "g")
			members = append(members, m)
		}
		for i, m := range members {
			update := be.Uint32(m.expect(consumerUpdate))
			if i > 0 {
				if stored := be.Uint64(m.call(queryOffset, "g", "alone")); stored != uint64(i) {
					t.Fatalf("member %d finds the offset %d", i, stored)
				}
			}
			m.send(consumerUpdate|response, update, uint16(1), uint16(0))
			m.read(0, count)
			m.send(storeOffset, "g", "alone", uint64(i+1))
			m.conn.Close()
		}
		throughAFailover(t, nodes)
	})
}
