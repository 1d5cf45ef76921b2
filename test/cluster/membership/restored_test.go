package membership

import (
	"strings"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// All nodes go down, and the leader of a replicated queue is restored from an old backup. The other
// replicas must keep the messages that the backup lacks.
func TestRestored_LeaderFromABackup(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3).Nodes
	a, b := nodes[0], nodes[1]
	awaitVotes(t, nodes)
	a.Ask("PUT", "/api/policies/%2F/ha", `{"pattern":"","definition":{"ha-mode":"all"}}`)
	queue(t, a, "q")
	publish(t, a, "q", "before")
	a.Stop()
	backup := t.TempDir()
	node.CopyData(t, a.Data(), backup)
	a.Restart()
	must.Await(t, func() (bool, any) {
		b.Request("POST", "/api/queues/%2F/q/actions", `{"action":"lead","node":"amqpd@n1"}`)
		q := string(b.Ask("GET", "/api/queues/%2F/q?columns=node,synchronised_slave_nodes", ""))
		if !strings.Contains(q, `"node":"amqpd@n1"`) || strings.Count(q, "amqpd@") != len(nodes) {
			return false, "the queue is " + q
		}
		return true, nil
	})
	publish(t, b, "q", "since")
	for _, n := range nodes {
		n.Kill()
	}
	node.CopyData(t, backup, a.Data())
	node.KillAll(nodes)
	expect(t, b, "q", "before", "since")
	a.AwaitLog("this node's data directory is older than the cluster expects")
}

// A node that failed first and one that is restored from a backup form a majority, which lacks a confirmed message. The
// third node must keep that message.
func TestRestored_MajorityWithAStaleNode(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3).Nodes
	stale, current, restored := nodes[0], nodes[1], nodes[2]
	awaitVotes(t, nodes)
	stale.Ask("PUT", "/api/policies/%2F/ha", `{"pattern":"^q$","definition":{"ha-mode":"all"}}`)
	queue(t, stale, "q")
	restored.Stop()
	backup := t.TempDir()
	node.CopyData(t, restored.Data(), backup)
	restored.Restart()
	must.Await(t, func() (bool, any) {
		q := string(current.Ask("GET", "/api/queues/%2F/q?columns=node,synchronised_slave_nodes", ""))
		return strings.Count(q, "amqpd@") == len(nodes), "the queue is " + q
	})
	stale.Kill()
	current.AwaitLog("queues failed over to other nodes")
	publish(t, current, "q", "since")
	restored.Kill()
	current.Kill()

	node.CopyData(t, backup, restored.Data())
	node.KillAll([]*node.Node{stale, restored})
	current.Restart()
	for name := range messages(t, current) {
		if strings.HasPrefix(name, "amqpd.recovered.") {
			expect(t, current, name, "since")
			return
		}
	}
	t.Errorf("no queue has the message: %v", messages(t, current))
}
