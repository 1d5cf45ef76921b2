package cli_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"amqpd/internal/api/nodeclient"
)

// startNodes starts a cluster whose nodes are named amqpd@n1 and so on.
func startNodes(t *testing.T, count int) []*testNode {
	t.Helper()
	var nodes []*testNode
	join := ""
	for i := range count {
		nodes = append(nodes, startNode(t, "node-name", fmt.Sprint("amqpd@n", i+1), "cluster-listen", "127.0.0.1:0", "cluster-secret", "a secret of the test", "cluster-join", join))
		join = nodes[0].Addr("cluster")
	}
	return nodes
}

// eventually repeats a command until its output has a text.
func (n *testNode) eventually(text string, args ...string) {
	n.t.Helper()
	n.await(func() (bool, any) {
		r := n.run("", args...)
		return strings.Contains(strings.Join(strings.Fields(r.out), " "), text), r
	})
}

// await waits for a condition. A failure shows the state that holds returned last.
func (n *testNode) await(holds func() (ok bool, state any)) {
	n.t.Helper()
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	for deadline := time.Now().Add(2 * time.Minute); ; <-again.C {
		ok, state := holds()
		if ok {
			return
		}
		if time.Now().After(deadline) {
			n.t.Fatalf("waited in vain: %+v", state)
		}
	}
}

func TestNode_DrainAndRemoveKeepTheMessages(t *testing.T) {
	nodes := startNodes(t, 3)
	first, second, third := nodes[0], nodes[1], nodes[2]
	third.ok("queue", "declare", "solo")
	third.ok("queue", "declare", "orders")
	third.fill("solo", "a")
	third.fill("orders", "b")
	contains(t, third.as("policymaker").ok("queue", "mirror", "orders").out, "3 replicas in sync")
	third.fails("--keep-mirroring", "policy", "set", "day", "^orders", "message-ttl=86400000", "--priority", "5")
	third.ok("policy", "set", "day", "^orders", "message-ttl=86400000", "--priority", "5", "--keep-mirroring")
	if out := third.ok("queue", "list", "--unreplicated").out; strings.Contains(out, "orders") || !strings.Contains(out, "solo") {
		t.Errorf("the queues without replicas are:\n%s", out)
	}
	contains(t, third.as("management").ok("status").out, "Queues without replicas: 1 (solo)", "needs the tag monitoring")

	contains(t, third.ok("node", "drain", "amqpd@n3").errOut, "1 queue will be down while the node is stopped: solo")
	contains(t, third.ok("node", "list").out, "amqpd@n3 drained")
	third.ok("node", "resume", "amqpd@n3")
	third.fails("will lose a replica", "node", "remove", "amqpd@n3")
	third.fails("there is no node", "node", "remove", "amqpd@n9", "--yes")
	third.ok("node", "remove", "amqpd@n3", "--dry-run")
	contains(t, third.ok("node", "list").out, "amqpd@n3 running")

	third.as("administrator").ok("node", "remove", "amqpd@n3", "--yes") // through its own URL
	if err := third.Wait(); err != nil {
		t.Errorf("the removed node ends with: %v", err)
	}
	second.eventually("removed already", "node", "remove", "amqpd@n3", "--dry-run")
	second.ok("node", "remove", "amqpd@n1", "--yes") // through another node
	if err := first.Wait(); err != nil {
		t.Errorf("the removed node ends with: %v", err)
	}
	second.holds("solo", "a")
	second.holds("orders", "b")
	second.fails("the only node", "node", "remove", "amqpd@n2", "--yes")
}

func TestNode_ADeadNodeLosesItsQueuesOnlyOnRequest(t *testing.T) {
	nodes := startNodes(t, 3)
	first, third := nodes[0], nodes[2]
	third.ok("queue", "declare", "kept")
	third.ok("queue", "declare", "lost")
	third.fails("is not down", "queue", "promote", "kept", "--yes")
	if err := third.Stop(); err != nil {
		t.Fatal(err)
	}
	first.eventually("amqpd@n3 down", "node", "list")
	contains(t, first.ok("queue", "list").out, "lost classic down ? ? ? ? ? 0/1")
	first.fails("is down", "queue", "purge", "lost", "--yes")
	first.fails("is down", "node", "drain", "amqpd@n3")
	contains(t, first.fails("--delete-queues", "node", "remove", "amqpd@n3", "--yes").errOut, "2 queues will be deleted with all messages: kept, lost",
		"first keep its queues with amqpd queue promote")
	first.fails("name a node", "queue", "promote", "kept", "--yes")
	first.fails("continues empty", "queue", "promote", "kept", "amqpd@n1")
	first.ok("queue", "promote", "kept", "amqpd@n1", "--yes")
	first.ok("node", "remove", "amqpd@n3", "--yes", "--delete-queues")
	first.fails("there is no queue", "queue", "show", "lost")
	first.ok("queue", "show", "kept")
}

// The disk of a dead node may hold messages that the cluster lacks, so the removal must not lock the node out.
func TestNode_ADeadNodeCanReturnAfterItsRemoval(t *testing.T) {
	nodes := startNodes(t, 3)
	first, third := nodes[0], nodes[2]
	if err := third.Stop(); err != nil {
		t.Fatal(err)
	}
	first.eventually("amqpd@n3 down", "node", "list")
	first.ok("node", "remove", "amqpd@n3", "--yes")
	startNode(t, "data-dir", third.dir, "node-name", "amqpd@n3", "cluster-listen", "127.0.0.1:0", "cluster-secret", "a secret of the test", "cluster-join", first.Addr("cluster"))
	first.eventually("amqpd@n3 running", "node", "list")
}

// The action depart stops a node, so it must not work on a node that has not left.
func TestNode_DepartsOnlyAfterLeaving(t *testing.T) {
	nodes := startNodes(t, 2)
	n := nodes[1]
	if _, err := n.guestChannel().QueueDeclare("", false, false, true, false, nil); err != nil { // an exclusive queue cannot move
		t.Fatal(err)
	}
	client, err := nodeclient.Target{DataDir: n.dir}.Find(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	depart := func(want int) {
		t.Helper()
		if err := client.Do(t.Context(), http.MethodPost, "/api/nodes/amqpd@n2/actions", object{"action": "depart"}, nil); !nodeclient.HasStatus(err, want) {
			t.Errorf("depart: %v, want the status %d", err, want)
		}
	}
	depart(http.StatusBadRequest)
	n.fails("is not removed after", "node", "remove", "amqpd@n2", "--yes", "--timeout", "1ns")
	depart(http.StatusConflict)
	n.ok("node", "resume", "amqpd@n2")
	contains(t, n.ok("node", "list").out, "amqpd@n2 running")
}

func TestNode_OnItsOwn(t *testing.T) {
	n := startNode(t, "node-name", "amqpd@one")
	contains(t, n.ok("node", "drain", "amqpd@one").errOut, "not in a cluster")
	contains(t, n.ok("status").out, "amqpd@one drained")
	n.ok("node", "resume", "amqpd@one")
	contains(t, n.ok("node", "list").out, "amqpd@one running")
	n.fails("the only node", "node", "remove", "amqpd@one", "--yes")
}
