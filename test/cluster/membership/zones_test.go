package membership

import (
	"fmt"
	"net/http"
	"strconv"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const zoneCheck = "/api/health/checks/zone-loss"

// startZones starts a node on each host, in the zone that its letter names.
func startZones(t *testing.T, binary *node.Binary, hosts []node.Host, zones string) *node.Cluster {
	t.Helper()
	c := binary.NewCluster(t, hosts, "--loopback-users", "none")
	for _, zone := range zones {
		c.Add(t.TempDir(), "--cluster-expect", strconv.Itoa(len(zones)), "--node-tags", fmt.Sprintf(`{"zone":"%c"}`, zone)).Launch()
	}
	for _, n := range c.Nodes {
		n.AwaitReady()
	}
	return c
}

// crowd declares the queue q with a message, and with replicas on the first three nodes that a rebalance may move.
func crowd(t *testing.T, n *node.Node) {
	t.Helper()
	n.Ask("PUT", "/api/policies/%2F/ha", `{"pattern":"^q$","definition":{"ha-mode":"nodes","ha-params":["amqpd@n1","amqpd@n2","amqpd@n3"]}}`)
	queue(t, n, "q")
	publish(t, n, "q", "old")
	n.Ask("PUT", "/api/policies/%2F/ha", `{"pattern":"^q$","definition":{"ha-mode":"exactly","ha-params":3,"ha-sync-mode":"manual"}}`)
}

// A rebalance repairs a queue, which keeps its old replica until the new one is in sync.
func TestZones_Rebalance(t *testing.T) {
	t.Parallel()
	n := startZones(t, amqpd, node.Loopback(4), "aabc").Nodes[0]
	n.Shows("/api/cluster", `("loses_majority":false.*){3}`)
	crowd(t, n)
	run(t, n, step{"check_zone_loss", "Losing zone 'a' would stop 1 of the replicated queues.", 69})
	n.Ask("POST", "/api/rebalance/queues", "")
	n.Shows("/api/cluster", `"copies_behind":1`)
	publish(t, n, "q", "new")
	n.Ask("PUT", "/api/vhosts/later", "") // follows any proposal to drop the old replica
	n.Shows("/api/cluster", `("copies_in_sync":1.*){3}"copies_behind":1`)
	n.Ask("POST", "/api/queues/%2F/q/actions", `{"action":"sync"}`)
	n.Shows("/api/cluster", `"copies_in_sync":0.*("copies_in_sync":1.*){2}`)
	run(t, n, step{"check_zone_loss", "any one of 3 zones", 0})
	expect(t, n, "q", "old", "new")
}

// awaitZonesSafe waits until the cluster could lose any zone.
func awaitZonesSafe(t *testing.T, n *node.Node) {
	t.Helper()
	must.Await(t, func() (bool, any) {
		status, text := n.Request("GET", zoneCheck, "")
		return status == http.StatusOK, string(text)
	})
}
