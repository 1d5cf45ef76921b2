package membership

import (
	"net/http"
	"strconv"
	"testing"

	"amqpd/test/internal/faults"
	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Publishers, consumers and transactions reach queues on nodes of another version, also after each node was killed.
func TestMixedVersions(t *testing.T) {
	mixed.BothWays(t, mixed.Last, amqpd, 3, nil, func(t *testing.T, nodes []*node.Node) {
		c := faults.OnLoopback[*node.Node](t, len(nodes))
		c.Nodes = nodes
		s := scenarioOn(t, c, 0)
		for i := range nodes {
			s.load = startLoad(nodes, s.ledger, uint64(i))
			before := s.ledger.Totals().Confirmed
			must.Eventually(t, "messages are confirmed", func() bool { return s.ledger.Totals().Confirmed > before+5000 })
			s.Kill(i)
			s.Heal()
			s.load.stop()
			s.audit()
			everyPair(t, nodes, strconv.Itoa(i))
		}
		t.Log(s.ledger)
	})
}

// A trace says which nodes it cannot see, and their queues' discards are known all the same.
func TestMixedVersions_Trace(t *testing.T) {
	mixed.BothWays(t, "0.3.0", amqpd, 3, nil, func(_ *testing.T, nodes []*node.Node) {
		current, released := nodes[0], nodes[1]
		if status, _ := current.Request("GET", "/api/unroutable", ""); status != http.StatusOK {
			current, released = released, current
		}
		await := current.Trace("")
		current.Ask("PUT", "/api/queues/%2F/new", `{"durable":true,"arguments":{"x-max-length":0}}`)
		released.Ask("PUT", "/api/queues/%2F/old", `{"durable":true,"arguments":{"x-max-length":0}}`)
		for _, queue := range []string{"new", "old"} {
			released.Ask("POST", "/api/exchanges/%2F/amq.default/publish", `{"properties":{},"routing_key":"`+queue+`","payload":"m","payload_encoding":"string"}`)
			current.Shows("/api/queues/%2F/"+queue, `"maxlen":1,`)
			released.Shows("/api/queues/%2F/"+queue, `"publish":1,`)
		}
		await("gap the node is not traced: it does not answer, or runs an earlier release", "discarded maxlen")
	})
}
