package membership

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/faults"
	"amqpd/test/internal/mixed"
	"amqpd/test/node"
)

// Upgrades a cluster node by node under load.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	for _, flags := range [][]string{nil, {"--cluster-encrypt=true"}} { // without a flag, only the upgraded nodes encrypt
		t.Run(mixed.Last+strings.Join(flags, ""), func(t *testing.T) {
			s := newScenario(t, mixed.Release(t), faults.OnLoopback[*node.Node](t, 3), 0, flags...)
			for round, n := range s.Nodes {
				s.load = startLoad(s.Nodes, s.ledger, uint64(round))
				s.run(time.Second)
				n.Stop()
				n.SetBinary(amqpd)
				n.Restart()
				s.run(2 * time.Second)
				s.load.stop()
				s.audit()
				everyPair(t, s.Nodes, strconv.Itoa(round))
			}
			t.Log(s.ledger)
		})
	}
}

// everyPair makes each node forward a publish, a get and an HTTP request to every other node.
func everyPair(t *testing.T, nodes []*node.Node, prefix string) {
	t.Helper()
	for i, home := range nodes {
		name := prefix + "-on-" + strconv.Itoa(i)
		queue(t, home, name)
		for _, n := range nodes {
			publish(t, n, name, "1")
			expect(t, n, name, "1")
			n.Ask("DELETE", "/api/queues/%2F/"+name+"/contents", "")
		}
		home.Ask("DELETE", "/api/queues/%2F/"+name, "")
	}
}
