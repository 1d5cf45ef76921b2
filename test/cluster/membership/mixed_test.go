package membership

import (
	"strconv"
	"testing"

	"amqpd/test/internal/faults"
	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Publishers, consumers and transactions reach queues on nodes of another version, also after each node was killed.
func TestMixedVersions(t *testing.T) {
	mixed.BothWays(t, amqpd, 3, nil, func(t *testing.T, nodes []*node.Node) {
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
