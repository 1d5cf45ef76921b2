package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"amqpd/test/node"
)

// The only node of a cluster, whose log the disk has changed, goes on when an operator says so. What was
// declared behind the damage has lost its definition, and no message.
func TestDamagedLog_OfTheOnlyNode(t *testing.T) {
	n := amqpd.NewCluster(t, node.Loopback(1)).Add(t.TempDir())
	n.Restart()
	queue(t, n, "known")
	queue(t, n, "damaged")
	queue(t, n, "behind")
	publish(t, n, "known", "1", "2")
	publish(t, n, "behind", "3")
	n.Kill()
	damage(t, n, "damaged")
	n.Launch()
	n.AwaitLog("run 'rabbitmqctl force_boot'")
	run(t, n, step{"force_boot", "", 0})
	n.Kill()
	n.Restart()
	expect(t, n, "known", "1", "2")
	for name, messages := range messages(t, n) {
		if messages > 0 {
			expect(t, n, name, "3")
			return
		}
	}
	t.Error("a message is lost")
}

// damage changes a byte of the cluster's log of a node that does not run, in the first text like mark.
func damage(t *testing.T, n *node.Node, mark string) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(n.Data(), "consensus", "*.log"))
	must(t, err)
	for _, name := range logs {
		data, err := os.ReadFile(name)
		must(t, err)
		if at := bytes.Index(data, []byte(mark)); at >= 0 {
			data[at]++
			must(t, os.WriteFile(name, data, 0o600))
			return
		}
	}
	t.Fatalf("%q is nowhere in the log of %s", mark, n.Data())
}
