package membership

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// awaitComparison waits until the comparison of a queue's replicas prints want.
func awaitComparison(t *testing.T, n *node.Node, queue, want string) {
	t.Helper()
	must.Await(t, func() (bool, any) {
		_, text := n.Request("GET", "/api/health/checks/replica-contents/%2F/"+queue, "")
		return strings.Contains(string(text), want), string(text)
	})
}

// After a force_boot, release 0.6.0 gave the numbers of lost messages to new ones. The comparison finds such replicas
// after the upgrade, and the steps of docs/reference/cluster.md keep the messages of both sides.
//
// The recordings are the two nodes of such a cluster. The mirrored queue q and the stream s got the message "first". While n2 was
// down they got "between" twice, and after a force_boot of n2 alone "after" twice. Then n1 joined again with its old disk.
func TestCompare_AfterForceBootWith060(t *testing.T) {
	t.Parallel()
	c := amqpd.NewCluster(t, node.Loopback(2), "--segment-size", "1MiB")
	for _, number := range []string{"1", "2"} {
		data := t.TempDir()
		must.OK(t, exec.Command("tar", "-C", data, "-xzf", "testdata/forced-0.6.0-"+number+".tar.gz").Run())
		c.Add(data).Launch()
	}
	other, forced := c.Nodes[0], c.Nodes[1]
	other.AwaitReady()
	forced.AwaitReady()
	inSync := func() {
		for _, name := range []string{"q", "s"} {
			forced.Shows("/api/queues/%2F/"+name+"?columns=copies", strings.Repeat(`"in_sync":true.*`, len(c.Nodes)))
		}
	}
	inSync()
	lead := func(queue, to string) {
		run(t, forced, step{"transfer_leadership " + queue + " " + to, "", 0})
		awaitComparison(t, forced, queue, `"leader":"`+to+`"`)
		inSync()
	}
	lead("q", "amqpd@n1")
	lead("s", "amqpd@n1")
	const differs = "in vhost '/' on amqpd@n2 differs: 2 messages are only there, and 2 only on the leader amqpd@n1"
	run(t, forced,
		step{"check_replica_contents --across-all-vhosts", "'q' " + differs, 69},
		step{"check_replica_contents s", "'s' " + differs + ", from offset 1", 69})

	archive := filepath.Join(t.TempDir(), "n1.tar")
	archiving := func(command string, n *node.Node) {
		if out, code := amqpd.Run(t, command, "--data-dir", n.Data(), archive); code != 0 {
			t.Fatal(out)
		}
	}
	archiving("backup", forced)
	queue(t, forced, "saved")
	transfer := func(action string, total int) {
		forced.Ask("POST", "/api/queues/%2F/q/transfers", `{"action":"`+action+`","destination":{"queue":"saved"}}`)
		forced.Shows("/api/queues/%2F/saved", fmt.Sprintf(`"messages":%d,`, total))
	}
	transfer("copy", 3)
	lead("q", "amqpd@n2")
	transfer("move", 6)
	expect(t, forced, "saved", "first", "between", "between", "first", "after", "after")
	awaitComparison(t, forced, "q", `"equal":1`)

	lead("s", "amqpd@n2")
	run(t, forced, step{"delete_replica s amqpd@n1", "", 0})
	awaitComparison(t, forced, "s", `"status":"ok"`)
	run(t, forced, step{"add_replica s amqpd@n1", "", 0})
	awaitComparison(t, forced, "s", `"equal":1`)
	spare := amqpd.Start(t)
	archiving("restore", spare)
	for n, body := range map[*node.Node]string{other: "after", spare: "between"} {
		ch := n.Channel()
		must.OK(t, ch.Qos(10, 0, false))
		deliveries, err := ch.Consume("s", "", false, false, false, false, amqp.Table{"x-stream-offset": 1})
		must.OK(t, err)
		must.Equal(t, []string{string((<-deliveries).Body), string((<-deliveries).Body)}, slices.Repeat([]string{body}, 2))
	}
}
