package membership

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/mixed"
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
func TestCompare_AfterForceBootWith060(t *testing.T) {
	t.Parallel()
	c := mixed.Release(t, "0.6.0").StartCluster(t, 3)
	awaitVotes(t, c.Nodes)
	other, forced := c.Nodes[0], c.Nodes[1]
	forced.Ask("PUT", "/api/policies/%2F/ha", `{"pattern":"^q$","definition":{"ha-mode":"all"}}`)
	queue(t, forced, "q")
	forced.Ask("PUT", "/api/queues/%2F/s", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
	fill := func(n *node.Node, bodies ...string) {
		for _, body := range bodies { // one by one, so that the chunks of both sides end at the same offsets
			publish(t, n, "q", body)
			publish(t, n, "s", body)
		}
	}
	inSync := func() {
		for _, name := range []string{"q", "s"} {
			forced.Shows("/api/queues/%2F/"+name+"?columns=copies", strings.Repeat(`"in_sync":true.*`, len(members(t, forced))))
		}
	}
	fill(forced, "first")
	inSync()
	forced.Kill()
	fill(other, "between", "between")
	other.Kill()
	c.Nodes[2].Kill()
	run(t, forced, step{"force_boot", "", 0})
	forced.Restart()
	for _, name := range []string{"amqpd@n1", "amqpd@n3"} {
		must.Await(t, func() (bool, any) {
			status, text := forced.Request("DELETE", "/api/nodes/"+name, "")
			return status < 300, string(text)
		})
	}
	fill(forced, "after", "after")
	other.Restart()
	inSync()

	upgrade := func(n *node.Node) {
		n.Stop()
		n.SetBinary(amqpd)
		n.SetEnv("AMQPD_HOLD_UPGRADE=true")
		n.Restart()
		inSync()
	}
	upgrade(other)
	run(t, other, step{"check_replica_contents q", "was not compared: amqpd@n2 runs an earlier release", 69})
	upgrade(forced)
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
