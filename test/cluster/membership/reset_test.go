package membership

import (
	"encoding/json"
	"slices"
	"strings"
	"syscall"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// step is a command line with its expected output and exit code.
type step struct {
	line, want string
	code       int
}

// run runs commands on a node in order, and checks their results.
func run(t *testing.T, n *node.Node, steps ...step) {
	t.Helper()
	for _, s := range steps {
		out, code := amqpd.Run(t, append([]string{"ctl", "--data-dir", n.Data()}, strings.Fields(s.line)...)...)
		if code != s.code || !strings.Contains(out, s.want) {
			t.Fatalf("%s: %d, %s", s.line, code, out)
		}
	}
}

// members returns the names of all members of a node's cluster, running or not.
func members(t *testing.T, n *node.Node) []string {
	t.Helper()
	var all []struct{ Name string }
	must.OK(t, json.Unmarshal(n.Ask("GET", "/api/nodes?columns=name", ""), &all))
	var names []string
	for _, m := range all {
		names = append(names, m.Name)
	}
	slices.Sort(names)
	return names
}

// A node leaves its cluster before it is reset, whether or not it is the voter. The other node keeps
// its quorum, and the reset node can rejoin.
func TestReset_Leaves(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 2)
	for i, n := range c.Nodes {
		other := c.Nodes[1-i]
		name := []string{"first", "second"}[i]
		queue(t, n, name)
		run(t, n,
			step{"stop_app", "Stopping rabbit application", 0},
			step{"reset", "no other node has all messages of queue '" + name + "' in vhost '/'", 69},
			step{"start_app", "Starting node", 0},
			step{"delete_queue " + name, "successfully deleted", 0},
			step{"stop_app", "", 0},
			step{"reset", "Resetting node", 0},
		)
		if left := members(t, other); len(left) != 1 {
			t.Errorf("after the reset the other node's cluster has %v", left)
		}
		other.Ask("PUT", "/api/vhosts/"+name, "")
		run(t, n, step{"start_app", "", 0})
		sameDefinitions(t, n, other)
		if all := members(t, n); len(all) != 2 {
			t.Errorf("after its return the cluster has %v", all)
		}
	}
}

// A node that has handed its queues to other nodes, as the manual describes, is reset without losing
// messages.
func TestReset_AfterLeave(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 2)
	n, other := c.Nodes[0], c.Nodes[1]
	queue(t, n, "q")
	publish(t, n, "q", "1", "2")
	n.Ask("POST", "/api/nodes/amqpd@n1/actions", `{"action":"leave"}`)
	must.Await(t, func() (bool, any) {
		var all struct {
			Nodes []struct {
				Name         string
				CopiesInSync int `json:"copies_in_sync"`
				QueuesLed    int `json:"queues_led"`
			}
		}
		must.OK(t, json.Unmarshal(n.Ask("GET", "/api/cluster", ""), &all))
		for _, one := range all.Nodes {
			if one.Name == "amqpd@n1" && one.CopiesInSync+one.QueuesLed > 0 {
				return false, "the node still has replicas"
			}
		}
		return true, nil
	})
	run(t, n, step{"stop_app", "", 0}, step{"reset", "", 0})
	expect(t, other, "q", "1", "2")

	// A node that the cluster has already forgotten can be reset without its consent.
	run(t, n, step{"start_app", "", 0}, step{"stop_app", "", 0})
	run(t, other, step{"forget_cluster_node amqpd@n1", "Removing node", 0})
	run(t, n, step{"reset", "", 0}, step{"start_app", "", 0})
	sameDefinitions(t, n, other)

	// Forgetting a node deletes the queues that only it had, and they can be declared again.
	queue(t, n, "alone")
	run(t, n, step{"stop_app", "", 0})
	run(t, other, step{"list_vhosts name cluster_state", "/\t[{amqpd@n2, running}]", 0},
		step{"-n amqpd@n1 ping", "amqpd@n1 is not running", 69},
		step{"forget_cluster_node amqpd@n1", "Removing node", 0})
	queue(t, other, "alone")
}

// A node that reaches no other member can be reset only with force_reset. At its next start it reports
// why it has to wait.
func TestReset_Alone(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 2)
	n, other := c.Nodes[0], c.Nodes[1]
	run(t, n, step{"stop_app", "", 0})
	other.Kill()
	run(t, n,
		step{"reset", "you cannot leave a cluster if no online nodes are present", 69},
		step{"force_reset", "Forcefully resetting node", 0},
		step{"start_app", "rabbitmqctl forget_cluster_node amqpd@n1", 69},
	)
	other.Restart()
	run(t, n, step{"start_app", "", 0})
	sameDefinitions(t, n, other)
	if all := members(t, n); len(all) != 2 {
		t.Errorf("after its return the cluster has %v", all)
	}
}

// A node without cluster-join starts standalone after a reset, and joins the node that join_cluster
// names.
func TestReset_JoinsAnother(t *testing.T) {
	t.Parallel()
	system.NeedsLoopbackRange(t) // join_cluster assumes the node's own port
	c := amqpd.NewCluster(t, node.Loopback(3))
	first := c.Add(t.TempDir(), "--cluster-join=")
	first.Restart()
	second, third := c.Add(t.TempDir()), c.Add(t.TempDir())
	second.Restart()
	third.Restart()
	count := func(n *node.Node, want int, when string) {
		t.Helper()
		if all := members(t, n); len(all) != want {
			t.Fatalf("%s the cluster has %v", when, all)
		}
	}
	first.Ask("PUT", "/api/vhosts/theirs", "")
	again := []step{{"stop_app", "", 0}, {"reset", "", 0}, {"start_app", "", 0}}
	run(t, first, again...)
	count(first, 1, "after the reset")
	count(second, 2, "without the first node")
	if strings.Contains(definitions(t, first), "theirs") {
		t.Error("the node still has definitions of the cluster")
	}

	run(t, first, step{"stop_app", "", 0}, step{"reset", "", 0}, step{"join_cluster rabbit@127.0.0.2", "Clustering node", 0}, step{"start_app", "", 0})
	count(first, 3, "after join_cluster")
	sameDefinitions(t, first, second, third)

	// After force_reset, which does not notify the others, the node rejoins in its old place.
	run(t, second, step{"stop_app", "", 0}, step{"force_reset", "", 0}, step{"start_app", "", 0})
	count(first, 3, "after force_reset")
	sameDefinitions(t, first, second, third)

	run(t, first, again...)
	count(first, 1, "after the last reset")
}

// Scripts omit the reset, because RabbitMQ's join_cluster resets automatically, and they run
// join_cluster again at every start.
func TestJoin_WithoutReset(t *testing.T) {
	t.Parallel()
	system.NeedsLoopbackRange(t) // join_cluster assumes the node's own port
	c := amqpd.NewCluster(t, node.Loopback(2))
	first := c.Add(t.TempDir(), "--cluster-join=")
	second := c.Add(t.TempDir(), "--cluster-join=")
	first.Restart()
	second.Restart()
	queue(t, second, "its-own")
	join := []step{{"stop_app", "", 0}, {"join_cluster rabbit@127.0.0.1", "Clustering node", 0}, {"start_app", "", 0}}
	run(t, second, join...)
	if all := members(t, second); len(all) != 2 {
		t.Fatalf("the cluster has %v", all)
	}
	sameDefinitions(t, first, second)
	if strings.Contains(definitions(t, second), "its-own") {
		t.Error("it was not reset")
	}

	queue(t, second, "q")
	publish(t, second, "q", "1", "2")
	run(t, second, join...)
	expect(t, second, "q", "1", "2")
}

// After force_boot, a node whose cluster has lost its quorum continues with its own data, and the
// other node joins it.
func TestReset_OfTheOnlyVoter(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 2)
	left, lost := c.Nodes[0], c.Nodes[1]
	queue(t, left, "q")
	publish(t, left, "q", "1", "2")
	run(t, left, step{"force_boot", "requires the 'rabbit' app to be stopped", 64}, step{"stop_app", "", 0})
	run(t, lost, step{"stop_app", "", 0}, step{"force_reset", "", 0})
	run(t, left, step{"force_boot", "", 0}, step{"start_app", "", 0})
	queue(t, left, "new")
	run(t, lost, step{"start_app", "", 0})
	sameDefinitions(t, left, lost)
	expect(t, lost, "q", "1", "2")
	if all := members(t, left); len(all) != 2 {
		t.Errorf("the cluster has %v", all)
	}
}

// A node that kept running has a queue that the force-booted node never knew. It exits instead of deleting the
// messages, and has them again after its restart.
func TestForceBoot_BesideARunningNode(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 3)
	forced, running, lost := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	awaitVotes(t, c.Nodes)
	forced.Kill()
	must.Await(t, func() (bool, any) {
		if status, text := running.Request("PUT", "/api/queues/%2F/unknown", `{"durable":true}`); status >= 300 {
			return false, string(text)
		}
		return true, nil
	})
	publish(t, running, "unknown", "1", "2")
	signal(t, running, syscall.SIGSTOP)
	lost.Kill()
	run(t, forced, step{"force_boot", "", 0})
	forced.Restart()
	signal(t, running, syscall.SIGCONT)
	if code := running.Wait(); code != 1 || !strings.Contains(running.Log(), "start this node again") {
		t.Fatalf("the node's exit code is %d, and it has the queues %v", code, messages(t, forced))
	}
	running.Restart()
	names := queueNames(t, running)
	if len(names) != 1 {
		t.Fatalf("the queues are %q", names)
	}
	expect(t, running, names[0], "1", "2")
}

// A replica returns after a force boot, with messages that were confirmed without the force-booted node. Those are set aside,
// and the queue keeps the newer ones when that replica takes over.
func TestForceBoot_ReturningReplicaDiffers(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 3)
	forced, returning, lost := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	awaitVotes(t, c.Nodes)
	shows := func(path, text string) {
		t.Helper()
		must.Await(t, func() (bool, any) {
			_, body := returning.Request("GET", path, "")
			return strings.Contains(string(body), text), string(body)
		})
	}
	accepts := func(method, path, body string) {
		t.Helper()
		must.Await(t, func() (bool, any) {
			status, text := forced.Request(method, path, body)
			return status < 300, string(text)
		})
	}
	accepts("PUT", "/api/policies/%2F/ha", `{"pattern":"^q$","definition":{"ha-mode":"all","ha-sync-mode":"automatic"}}`)
	queue(t, forced, "q")
	shows("/api/queues/%2F/q?columns=synchronised_slave_nodes", `","`)
	forced.Kill()
	publish(t, returning, "q", "between")
	returning.Kill()
	lost.Kill()
	run(t, forced, step{"force_boot", "", 0})
	forced.Restart()
	accepts("DELETE", "/api/nodes/amqpd@n2", "")
	accepts("DELETE", "/api/nodes/amqpd@n3", "")
	publish(t, forced, "q", "after")
	returning.Restart()
	accepts("POST", "/api/queues/%2F/q/actions", `{"action":"lead","node":"amqpd@n2"}`)
	shows("/api/queues/%2F/q?columns=node", "amqpd@n2")
	shows("/api/health/findings", `"kind":"recovered"`)
	expect(t, returning, "q", "after")
	expect(t, returning, queueNames(t, returning)[0], "between")
}
