package membership

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// A single-node cluster with a damaged Raft log starts after force_boot. Queues declared after the
// damaged entry lose their definitions, but not their messages.
func TestDamagedLog_OfTheOnlyNode(t *testing.T) {
	t.Parallel()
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

// damage corrupts the first occurrence of mark in the Raft log of a stopped node.
func damage(t *testing.T, n *node.Node, mark string) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(n.Data(), "consensus", "*.log"))
	must.OK(t, err)
	for _, name := range logs {
		data, err := os.ReadFile(name)
		must.OK(t, err)
		if at := bytes.Index(data, []byte(mark)); at >= 0 {
			data[at]++
			must.OK(t, os.WriteFile(name, data, 0o600))
			return
		}
	}
	t.Fatalf("%q is nowhere in the log of %s", mark, n.Data())
}
