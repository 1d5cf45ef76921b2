package membership

import (
	"strings"
	"testing"
)

// drain names the queues that will be down, and with --move-queues returns once they have moved.
func TestDrain_QueuesWithoutReplicas(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 2)
	first, second := c.Nodes[0], c.Nodes[1]
	second.Ask("PUT", "/api/queues/%2F/mail", `{"durable":true}`)
	publish(t, second, "mail", "a")
	run := func(tool string, arguments ...string) string {
		t.Helper()
		out, code := amqpd.Run(t, append([]string{tool, "--data-dir", second.Data()}, arguments...)...)
		if code != 0 {
			t.Fatalf("%s %s: %d, %s", tool, arguments, code, out)
		}
		return out
	}
	if out := run("rabbitmq-upgrade", "drain"); !strings.Contains(out, "/\tmail\tdown\tno replicas\n") || !strings.Contains(out, "--move-queues") {
		t.Errorf("drain says: %s", out)
	}
	if out := run("rabbitmq-upgrade", "drain", "--move-queues"); strings.Contains(out, "mail") {
		t.Errorf("drain --move-queues says: %s", out)
	}
	out := run("rabbitmqctl", "set_policy", "p", "^other", `{"ha-mode":"nodes","ha-params":["rabbit@n1"]}`)
	if !strings.Contains(out, "Warning: the cluster has no node named rabbit@n1") {
		t.Errorf("set_policy says: %s", out)
	}
	second.Kill()
	if got := string(first.Ask("GET", "/api/queues/%2F/mail?columns=node,messages", "")); got != `{"messages":1,"node":"amqpd@n1"}` {
		t.Errorf("without the drained node the queue is %s", got)
	}
}
