package recovery

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

const queuePath = "/api/queues/%2F/orders"

// start returns three nodes with a quorum queue that has the message "before".
func start(t *testing.T) *node.Cluster {
	t.Helper()
	c := amqpd.StartCluster(t, 3)
	c.Nodes[0].Shows("/api/cluster", `(?s)("voter":true.*){3}`)
	c.Nodes[0].DeclareQueuesOfType("quorum", []string{"orders"})
	publish(t, c.Nodes[0], "before")
	return c
}

func publish(t *testing.T, n *node.Node, body string) {
	t.Helper()
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	confirm, err := ch.PublishWithDeferredConfirm("", "orders", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)})
	must.OK(t, err)
	if !confirm.Wait() {
		t.Fatalf("%q is not confirmed", body)
	}
}

// expectOn hands the queue over to a node once that is in sync, and checks the messages of its replica.
func expectOn(t *testing.T, n *node.Node, name string, want ...string) {
	t.Helper()
	must.Await(t, func() (bool, any) {
		_, refusal := n.Request("POST", queuePath+"/actions", `{"action":"lead","node":"`+name+`"}`)
		_, shown := n.Request("GET", queuePath, "")
		return strings.Contains(string(shown), `"leader":"`+name+`"`), string(refusal)
	})
	var got []string
	for ch := n.Channel(); ; {
		d, found, err := ch.Get("orders", true)
		must.OK(t, err)
		if !found {
			break
		}
		got = append(got, string(d.Body))
	}
	if !slices.Equal(slices.Compact(got), want) { // a failover may store a message twice
		t.Errorf("%s has %q, want %q", name, got, want)
	}
}

// twice runs a command on the directory of a node two times.
func twice(t *testing.T, n *node.Node, line string, succeeds bool) {
	t.Helper()
	for range 2 {
		out, code := amqpd.Run(t, append(strings.Fields(line), "--data-dir", n.Data())...)
		if (code == 0) != succeeds {
			t.Fatalf("%s exits with %d: %s", line, code, out)
		}
	}
}

// The commands for a damaged node are refused by a running one, and a repair costs a healthy one nothing.
func TestRepair_OfTheWrongNode(t *testing.T) {
	t.Parallel()
	c := start(t)
	healthy := c.Nodes[2]
	for _, line := range []string{"check --repair", "ctl force_boot", "ctl reset", "ctl force_reset"} {
		twice(t, healthy, line, false)
	}
	healthy.Stop()
	publish(t, c.Nodes[0], "during")
	twice(t, healthy, "check --repair", true)
	healthy.Restart()
	expectOn(t, healthy, "amqpd@n3", "before", "during")
}

// A node is replaced with an empty one, twice. Its first disk turns up again, and the operator starts the node from that.
func TestReplace_TheOldDiskReturns(t *testing.T) {
	t.Parallel()
	c := start(t)
	replaced, oldDisk := c.Nodes[2], filepath.Join(t.TempDir(), "old")
	replaced.Kill()
	node.CopyData(t, replaced.Data(), oldDisk)
	for _, body := range []string{"first", "second"} {
		must.OK(t, os.RemoveAll(replaced.Data()))
		replaced.Restart()
		publish(t, replaced, body)
		replaced.Stop()
	}
	node.CopyData(t, oldDisk, replaced.Data())
	replaced.Restart()
	expectOn(t, replaced, "amqpd@n3", "before", "first", "second")
}

func TestAdd_EachStepTwice(t *testing.T) {
	t.Parallel()
	c := start(t)
	added := c.Add(t.TempDir())
	added.Restart()
	for _, line := range []string{"ctl await_online_nodes 4", "ctl grow amqpd@n4 all", "ctl rebalance all"} {
		twice(t, added, line, true)
	}
	publish(t, added, "after")
	expectOn(t, added, "amqpd@n4", "before", "after")
}
