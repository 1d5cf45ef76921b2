package membership

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// remotely runs rabbitmqctl as if on another machine, against the cluster's first node,
// amqpd@127.0.0.1.
func remotely(t *testing.T, c *node.Cluster, cookie string, steps ...step) {
	t.Helper()
	_, port, err := net.SplitHostPort(strings.Split(c.Join(), ",")[0])
	must.OK(t, err)
	nowhere := t.TempDir()
	for _, s := range steps {
		command := amqpd.Command(append([]string{"rabbitmqctl", "-n", "amqpd@127.0.0.1"}, strings.Fields(s.line)...)...)
		command.Env = []string{"HOME=" + nowhere, "AMQPD_DATA_DIR=" + nowhere, "RABBITMQ_DIST_PORT=" + port, "RABBITMQ_ERLANG_COOKIE=" + cookie}
		out, _ := command.CombinedOutput()
		if code := command.ProcessState.ExitCode(); code != s.code || !strings.Contains(string(out), s.want) {
			t.Fatalf("%s: %d, %s", s.line, code, out)
		}
	}
}

// A container with the same cookie can provision a node and make it join another node.
func TestRemoteCommands(t *testing.T) {
	t.Parallel()
	system.NeedsLoopbackRange(t) // join_cluster assumes the node's own port
	c := amqpd.NewCluster(t, node.Loopback(2))
	n, other := c.Add(t.TempDir(), "--cluster-join=", "--node-name", "amqpd@127.0.0.1"), c.Add(t.TempDir(), "--cluster-join=")
	n.Restart()
	other.Restart()
	remotely(t, c, "", step{"add_vhost shop", "there is no cookie", 69})
	remotely(t, c, "a guess", step{"add_vhost shop", "its cookie or cluster-secret differs", 69})
	remotely(t, c, node.Secret,
		step{"-n other@127.0.0.1 stop", "is amqpd@127.0.0.1", 69},
		step{"list_vhosts -s", "/\n", 0},
		step{"add_vhost shop", "", 0},
	)
	n.Ask("GET", "/api/vhosts/shop", "")
	n.AwaitLog("user=cluster-secret")
	remotely(t, c, node.Secret,
		step{"stop_app", "", 0},
		step{"ping", "Ping succeeded", 0},
		step{"force_boot", "works only on the machine of", 69},
		step{"join_cluster amqpd@127.0.0.2", "", 0},
		step{"start_app", "", 0},
		step{"await_online_nodes 2", "", 0},
		step{"shutdown", "successfully shut down", 0},
	)
	if code := n.Wait(); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// Rotates the secret as the manual describes, while messages are forwarded between the nodes.
func TestSecret_Rotation(t *testing.T) {
	t.Parallel()
	const old, next = "short", "a secret that is long enough"
	secret, extra := filepath.Join(t.TempDir(), "secret"), filepath.Join(t.TempDir(), "extra")
	write := func(first, second string) {
		must.OK(t, os.WriteFile(secret, []byte(first+"\n"), 0o600))
		must.OK(t, os.WriteFile(extra, []byte(second+"\n"), 0o600))
	}
	write(old, "")
	c := amqpd.NewCluster(t, node.Loopback(3), "--cluster-secret", "@"+secret, "--cluster-extra-secrets", "@"+extra, "--cluster-expect", "2")
	a, b := c.Add(t.TempDir(), "--node-name", "amqpd@127.0.0.1"), c.Add(t.TempDir())
	node.KillAll(c.Nodes)
	a.AwaitLog("is short")
	queue(t, a, "q")
	reload := func(n *node.Node, want string) {
		before := lines(n, want)
		signal(t, n, syscall.SIGHUP)
		must.Await(t, func() (bool, any) {
			if lines(n, want) == before {
				return false, "the log does not say " + want
			}
			return true, nil
		})
		publish(t, b, "q", "1")
		expect(t, b, "q", "1")
	}
	for _, files := range [][2]string{{old, next}, {next, old}, {next, ""}} {
		write(files[0], files[1])
		reload(a, "reloaded on SIGHUP")
		reload(b, "reloaded on SIGHUP")
	}
	remotely(t, c, old, step{"ping", "", 69})
	write("", "")
	reload(a, "names an empty file")
	remotely(t, c, next, step{"ping", "", 0})
	if status, _ := a.Request("PUT", "/api/settings/cluster-secret", `{"value":"mine"}`); status != http.StatusBadRequest {
		t.Errorf("setting the secret over HTTP gives %d", status)
	}
	if lines(a, "is down")+lines(b, "is down")+lines(a, next) > 0 {
		t.Error("a node was reported down, or the secret was logged")
	}

	// A node that cannot join because its secret is wrong picks up the right one without a restart.
	write(old, "")
	late := c.Add(t.TempDir())
	late.Launch()
	late.AwaitLog("its cluster-secret differs")
	write(next, "")
	signal(t, late, syscall.SIGHUP)
	late.AwaitReady()
}
