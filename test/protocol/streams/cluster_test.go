package streams

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// inSync waits until a stream has the given number of replicas in sync, as a node sees it.
func inSync(t *testing.T, n *node.Node, stream string, want int) {
	t.Helper()
	must.Await(t, func() (bool, any) {
		var q struct {
			Copies []struct {
				InSync bool `json:"in_sync"`
			}
		}
		if err := json.Unmarshal(n.Ask(http.MethodGet, "/api/queues/%2F/"+stream, ""), &q); err != nil {
			t.Fatal(err)
		}
		got := 0
		for _, c := range q.Copies {
			if c.InSync {
				got++
			}
		}
		return got == want, q
	})
}

// Behind a load balancer a client reaches any node, which may have no replica. Its publisher, its subscription
// and its turn in a group outlast the death of the stream's leader, with no message lost or repeated.
func TestAnyNodeThroughAFailover(t *testing.T) {
	throughAFailover(t, amqpd.StartCluster(t, 4, listen...).Nodes)
}

func throughAFailover(t *testing.T, nodes []*node.Node) {
	var addresses []string
	for i, n := range nodes {
		addresses = append(addresses, addressOf(t, n, fmt.Sprint("amqpd@n", i+1)))
	}
	dial(t, addresses[0]).call(create, "s", uint32(1), "queue-leader-locator", "client-local")
	inSync(t, nodes[0], "s", 3)
	var publishers, readers []*client
	for _, address := range addresses[1:] {
		p, r := dial(t, address), dial(t, address)
		p.call(declarePublisher, uint8(0), "producer", "s")
		r.subscribeAt("s")
		publishers, readers = append(publishers, p), append(readers, r)
	}
	member, standby := dial(t, addresses[1]), dial(t, addresses[2])
	member.subscribeAt("s", "single-active-consumer", "true", "name", "g")
	member.send(consumerUpdate|response, be.Uint32(member.expect(consumerUpdate)), uint16(1), uint16(0))
	standby.subscribeAt("s", "single-active-consumer", "true", "name", "g")

	const round = 2000
	b := newBatch(100, 300) // large enough for sendfile once it is in a segment
	for i, p := range publishers {
		if i == 1 {
			nodes[0].Kill()
		}
		p.fill(b, max(i-1, 0)*round, (i+1)*round, 500) // repeats the round before
		if last := be.Uint64(p.call(querySequence, "producer", "s")); last != uint64((i+1)*round-1) {
			t.Fatalf("round %d: the sequence is %d", i, last)
		}
	}
	end := len(publishers) * round
	ledger.Audit(t, func() {
		for _, r := range append(readers, member) {
			r.read(0, end)
		}
	})

	member.send(storeOffset, "g", "s", uint64(round-1))
	_ = member.conn.Close()
	update := be.Uint32(standby.expect(consumerUpdate))
	if stored := be.Uint64(standby.call(queryOffset, "g", "s")); stored != round-1 {
		t.Fatalf("the next member finds the offset %d", stored)
	}
	standby.send(consumerUpdate|response, update, uint16(1), uint16(4), uint64(round))
	standby.read(round, end)
}

// Chunks that have reached a segment go from the file to the socket, between the frames of other writers.
func TestReplayFromSegments(t *testing.T) {
	n := amqpd.Start(t, listen...)
	c := dial(t, addressOf(t, n, ""))
	c.call(create, "s", uint32(1), "stream-max-segment-size-bytes", "1000000")
	c.call(declarePublisher, uint8(0), "", "s")
	const count = 20_000
	c.fill(newBatch(100, 1000), 0, count, 1000)
	c.subscribeAt("s")
	c.read(0, count)
	n.Kill()
	n.Restart()
	c = dial(t, addressOf(t, n, ""))
	c.subscribeAt("s")
	c.read(0, count)
}
