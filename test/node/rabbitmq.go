package node

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/system"
)

// StartRabbitMQ starts a RabbitMQ on loopback, with the management API, the given plugins and further lines of
// rabbitmq.conf. It skips the test unless RABBIT4, by default ~/.cache/rabbitmq-4, has RabbitMQ and Erlang as
// conda-forge installs them. The node keeps its addresses when it restarts, and has no Pprof and no Metrics.
func StartRabbitMQ(t testing.TB, conf string, plugins ...string) *Node {
	t.Helper()
	user, _ := os.UserHomeDir()
	home := cmp.Or(os.Getenv("RABBIT4"), filepath.Join(user, ".cache", "rabbitmq-4"))
	server := filepath.Join(home, "lib", "rabbitmq", "sbin", "rabbitmq-server")
	if _, err := os.Stat(server); err != nil {
		t.Skipf("no RabbitMQ here: %v", err)
	}
	member := rabbitMember{data: t.TempDir(), conf: conf}
	return startRabbitMQ(t, server, filepath.Join(home, "bin"), []rabbitMember{member}, append(plugins, "rabbitmq_management"))[0]
}

// StartRabbitMQAt is like StartRabbitMQ, with the start script server, the Erlang in PATH, the directory data, and
// no management API, whose statistics would slow it down.
func StartRabbitMQAt(t testing.TB, server, data string) *Node {
	t.Helper()
	return startRabbitMQ(t, server, erlangInPath(t), []rabbitMember{{data: data}}, nil)[0]
}

// StartRabbitMQCluster is like StartRabbitMQAt for a cluster that has one node for each of confs, which are that node's
// further lines of rabbitmq.conf. The cluster has only the given plugins.
func StartRabbitMQCluster(t testing.TB, server string, confs []string, plugins ...string) []*Node {
	t.Helper()
	var members []rabbitMember
	for _, conf := range confs {
		members = append(members, rabbitMember{data: t.TempDir(), conf: conf})
	}
	return startRabbitMQ(t, server, erlangInPath(t), members, plugins)
}

// erlangInPath returns the directory in PATH that has Erlang's programs.
func erlangInPath(t testing.TB) string {
	t.Helper()
	epmd, err := exec.LookPath("epmd")
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Dir(epmd)
}

// rabbitMember is the data directory of one RabbitMQ node, and the further lines of its rabbitmq.conf.
type rabbitMember struct{ data, conf string }

// rabbitName returns the name of a cluster's node by its index.
func rabbitName(i int) string {
	if i == 0 {
		return "rabbit@localhost"
	}
	return fmt.Sprintf("rabbit%d@localhost", i+1)
}

// startRabbitMQ takes Erlang's programs from the directory bin.
func startRabbitMQ(t testing.TB, server, bin string, members []rabbitMember, plugins []string) (nodes []*Node) {
	t.Helper()
	epmdPort := strconv.Itoa(FreePorts(t, Loopback(1)))
	epmd := exec.Command(filepath.Join(bin, "epmd"), "-address", "127.0.0.1", "-port", epmdPort)
	epmd.SysProcAttr = system.Child()
	if err := epmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { epmd.Process.Kill(); epmd.Wait() })

	common := "management.tcp.ip = 127.0.0.1\ndistribution.listener.interface = 127.0.0.1\ncluster_name = rabbit\n"
	for i := range members {
		common += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = %s\n", i+1, rabbitName(i))
	}
	for i, member := range members {
		first := FreePorts(t, Loopback(1))
		n := At(server).node(t, member.data)
		n.Addr, n.HTTP = fmt.Sprint("127.0.0.1:", first+amqpPort), fmt.Sprint("127.0.0.1:", first+httpPort)
		at := func(name string) string { return filepath.Join(n.data, name) }
		for name, text := range map[string]string{
			"rabbitmq.conf":  fmt.Sprintf("listeners.tcp.1 = %s\nmanagement.tcp.port = %d\n%s%s\n", n.Addr, first+httpPort, common, member.conf),
			"plugins":        "[" + strings.Join(plugins, ",") + "].",
			"environment":    "",
			".erlang.cookie": "KNOWNTOALLNODESOFTHETEST",
		} {
			if err := os.WriteFile(at(name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		n.rabbit = exec.Command(server)
		n.rabbit.Env = append(os.Environ(), "HOME="+n.data, "PATH="+bin+":"+os.Getenv("PATH"), "LANG=C.UTF-8",
			"ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT="+epmdPort, fmt.Sprint("RABBITMQ_DIST_PORT=", first+gossipPort), "RABBITMQ_NODENAME="+rabbitName(i),
			"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+sbwt none +sbwtdcpu none +sbwtdio none", // busy waiting would count as its CPU time
			"RABBITMQ_MNESIA_BASE="+at("data"), "RABBITMQ_LOG_BASE="+at("logs"), "RABBITMQ_LOGS=-", "RABBITMQ_CONFIG_FILE="+at("rabbitmq.conf"),
			"RABBITMQ_ENABLED_PLUGINS_FILE="+at("plugins"), "RABBITMQ_CONF_ENV_FILE="+at("environment"),
			"RUNNING_UNDER_SYSTEMD=true", // the script execs the node, so signals reach it
		)
		n.Launch()
		nodes = append(nodes, n)
	}
	for _, n := range nodes {
		n.AwaitReady()
	}
	return nodes
}

func (n *Node) launchRabbitMQ() {
	n.t.Helper()
	n.log.mu.Lock()
	n.log.kept = nil
	n.log.mu.Unlock()
	n.cmd = exec.Command(n.rabbit.Path)
	n.cmd.Env, n.cmd.Dir, n.cmd.Stdout, n.cmd.Stderr = n.rabbit.Env, n.data, n.log, n.log
	n.cmd.SysProcAttr, n.cmd.WaitDelay = system.Child(), time.Second
	if err := n.cmd.Start(); err != nil {
		n.t.Fatalf("starting RabbitMQ: %v", err)
	}
}

func (n *Node) awaitRabbitMQ() {
	n.t.Helper()
	for began := time.Now(); !strings.Contains(n.Log(), "Server startup complete"); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > 6*Patience {
			n.t.Fatal("RabbitMQ is not ready")
		}
	}
}
