package membership

import (
	"net"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// diagnose runs rabbitmq-diagnostics on a node.
func diagnose(t *testing.T, n *node.Node, command string) (out string, code int) {
	t.Helper()
	return amqpd.Run(t, "rabbitmq-diagnostics", "--data-dir", n.Data(), "-q", command)
}

// awaitPing waits until a launched node answers commands.
func awaitPing(t *testing.T, n *node.Node) {
	t.Helper()
	must.Await(t, func() (bool, any) {
		if out, code := diagnose(t, n, "ping"); code != 0 {
			return false, out
		}
		return true, nil
	})
}

// After a full stop, each node is started once the previous one answers ping, as in a StatefulSet.
// While the first node waits for a majority, it answers commands as RabbitMQ does and reports its
// status to systemd.
func TestWaiting_OrderedStart(t *testing.T) {
	c := amqpd.StartCluster(t, 3)
	first := c.Nodes[0]
	queue(t, first, "q")
	publish(t, first, "q", "1")
	versions := map[string]string{}
	for _, command := range []string{"server_version", "erlang_version", "log_location", "environment"} {
		versions[command], _ = diagnose(t, first, command)
	}
	for _, n := range c.Nodes {
		n.Kill()
	}
	systemd, err := net.ListenPacket("unixgram", system.SocketPath(t))
	must.OK(t, err)
	defer systemd.Close()
	nextNotice := func() string {
		must.OK(t, systemd.SetDeadline(time.Now().Add(node.Patience)))
		text := make([]byte, 4096)
		n, _, err := systemd.ReadFrom(text)
		must.OK(t, err)
		return string(text[:n])
	}
	t.Setenv("NOTIFY_SOCKET", systemd.LocalAddr().String())
	first.Launch()
	t.Setenv("NOTIFY_SOCKET", "")
	awaitPing(t, first)
	for command, want := range versions {
		if out, code := diagnose(t, first, command); code != 0 || out != want {
			t.Errorf("%s: %d, %s; when the broker ran it said %s", command, code, out, want)
		}
	}
	for _, s := range []step{{"is_booting", "is booting", 0}, {"is_running", "not running", 0}, {"check_running", "", 69}, {"status", "to be running", 64}} {
		if out, code := diagnose(t, first, s.line); code != s.code || !strings.Contains(out, s.want) {
			t.Errorf("%s: %d, %s", s.line, code, out)
		}
	}
	run(t, first, step{"eval node().", "amqpd@n1", 0}, step{"force_reset", "stop_app", 70}, step{"start_app", "", 0})
	if status := nextNotice(); status != "STATUS=This node waits for a majority of its cluster" {
		t.Errorf("systemd got %q", status)
	}
	for _, n := range c.Nodes[1:] {
		n.Launch()
		awaitPing(t, n)
	}
	for _, n := range c.Nodes {
		n.AwaitReady()
	}
	for state := nextNotice(); state != "READY=1"; state = nextNotice() {
		t.Log(state)
	}
	if status := nextNotice(); status != "STATUS=" {
		t.Errorf("when the node is ready systemd got %q", status)
	}
	expect(t, c.Nodes[2], "q", "1")
}

// stop and stop_app interrupt the wait for a majority. The node can then be reset and started without
// the others.
func TestWaiting_Interrupted(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 3)
	n := c.Nodes[0]
	for _, n := range c.Nodes {
		n.Kill()
	}
	n.Launch()
	awaitPing(t, n)
	run(t, n, step{"stop", "", 0})
	if code := n.Wait(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	n.SetFlags("--cluster-expect", "1")
	n.Launch()
	awaitPing(t, n)
	run(t, n, step{"stop_app", "", 0}, step{"reset", "force_reset", 69}, step{"force_reset", "", 0}, step{"start_app", "", 0})
	n.AwaitReady()
	if all := members(t, n); len(all) != 1 {
		t.Errorf("the cluster has %v", all)
	}
}

// join_cluster persists across a restart: the node does not start standalone while the other node is
// down.
func TestJoin_ThenStop(t *testing.T) {
	t.Parallel()
	system.NeedsLoopbackRange(t) // join_cluster assumes the node's own port
	c := amqpd.NewCluster(t, node.Loopback(2))
	first, second := c.Add(t.TempDir(), "--cluster-join="), c.Add(t.TempDir(), "--cluster-join=", "--cluster-expect=1")
	first.Restart()
	second.Restart()
	run(t, second, step{"stop_app", "", 0}, step{"join_cluster rabbit@127.0.0.1", "", 0}, step{"stop", "", 0})
	second.Wait()
	first.Stop()
	out, code := amqpd.Run(t, "--data-dir", second.Data(), "--amqp-listen", "127.0.0.1:0", "--http-listen", "", "--metrics-listen", "")
	if code != 78 || !strings.Contains(out, "join_cluster told this node") {
		t.Errorf("without cluster-listen the exit code is %d, output:\n%s", code, out)
	}
	second.Launch()
	second.AwaitLog("waits for other nodes")
	first.Restart()
	second.AwaitReady()
	if all := members(t, second); len(all) != 2 {
		t.Errorf("the cluster has %v", all)
	}
}

// Without a majority the commands say what the cluster waits for, on a node that runs and on one that waits. Their exit codes
// and the output for scripts do not change.
func TestWaiting_CommandsExplainTheOutage(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 3)
	n := c.Nodes[0]
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	const cause = "no answer from amqpd@n2 and amqpd@n3"
	awaitCause := func(wantCode int, arguments ...string) {
		t.Helper()
		must.Await(t, func() (bool, any) {
			out, code := amqpd.Run(t, append([]string{"rabbitmq-diagnostics", "--data-dir", n.Data()}, arguments...)...)
			return code == wantCode && strings.Count(out, cause) == 1 && strings.Contains(out, "force_boot"), out
		})
	}
	awaitCause(2, "health")
	awaitCause(0, "cluster_status")
	awaitCause(0, "list_queues", "--url", "http://guest:guest@"+n.HTTP)
	stdout, err := amqpd.Command("ctl", "--data-dir", n.Data(), "cluster_status").Output()
	if err != nil || strings.Contains(string(stdout), cause) {
		t.Errorf("standard output has the warning, or the command fails with %v: %s", err, stdout)
	}
	if out, _ := diagnose(t, n, "list_vhosts"); out != "name\n/\n" {
		t.Errorf("the quiet output is %q", out)
	}

	n.Kill()
	n.Launch()
	awaitCause(64, "health")
	awaitCause(64, "-q", "status")
	awaitCause(69, "check_running")
	awaitCause(0, "is_booting")
	must.Await(t, func() (bool, any) {
		out, code := amqpd.Run(t, "ctl", "--url", "http://guest:guest@"+n.HTTP, "health")
		return code == 69 && strings.Contains(out, "This node waits for its cluster"), out
	})
	c.Nodes[1].Restart()
	n.AwaitReady() // the management API has taken over the port
	if out, code := amqpd.Run(t, "ctl", "--url", "http://guest:guest@"+n.HTTP, "cluster_status"); code != 0 || strings.Contains(out, "Warning") {
		t.Errorf("with a majority: %d, %s", code, out)
	}
}
