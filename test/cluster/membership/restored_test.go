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

// mirroredOnThree starts a cluster whose nodes all have queue q in sync.
func mirroredOnThree(t *testing.T) (a, b, c *node.Node) {
	nodes := amqpd.StartCluster(t, 3).Nodes
	awaitVotes(t, nodes)
	nodes[0].Ask("PUT", "/api/policies/%2F/ha", `{"pattern":"^q$","definition":{"ha-mode":"all"}}`)
	queue(t, nodes[0], "q")
	awaitReplicas(t, nodes[1], len(nodes))
	return nodes[0], nodes[1], nodes[2]
}

// awaitReplicas waits until queue q has so many replicas in sync.
func awaitReplicas(t *testing.T, n *node.Node, count int) {
	must.Await(t, func() (bool, any) {
		q := string(n.Ask("GET", "/api/queues/%2F/q?columns=node,synchronised_slave_nodes", ""))
		return strings.Count(q, "amqpd@") == count, "the queue is " + q
	})
}

// backUp copies a node's data between a stop and a start.
func backUp(t *testing.T, n *node.Node) (dir string) {
	n.Stop()
	dir = t.TempDir()
	node.CopyData(t, n.Data(), dir)
	n.Restart()
	return dir
}

// A node that failed first and one that is restored from an earlier backup would form a majority that lacks a confirmed
// message. They wait for the third node.
func TestRestored_WaitsWithAStaleNode(t *testing.T) {
	t.Parallel()
	stale, current, restored := mirroredOnThree(t)
	backup := backUp(t, restored)
	awaitReplicas(t, current, 3)
	queue(t, restored, "barrier") // the stale node now has the restored one's later position
	stale.Kill()
	current.AwaitLog("queues failed over to other nodes")
	publish(t, current, "q", "since")
	restored.Kill()
	current.Kill()

	node.CopyData(t, backup, restored.Data())
	stale.Launch()
	restored.Launch()
	restored.AwaitLog("votes only once all other voters have answered")
	current.Restart()
	stale.AwaitReady()
	restored.AwaitReady()
	expect(t, stale, "q", "since")
}

// The backup is later than the first node's failure, so those two nodes form a majority that lacks a confirmed message. The
// third node must keep that message.
func TestRestored_MajorityWithAStaleNode(t *testing.T) {
	t.Parallel()
	stale, current, restored := mirroredOnThree(t)
	stale.Kill()
	current.AwaitLog("queues failed over to other nodes")
	backup := backUp(t, restored)
	awaitReplicas(t, current, 2)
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
