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
	return startRabbitMQ(t, server, filepath.Join(home, "bin"), t.TempDir(), conf, append(plugins, "rabbitmq_management"))
}

// StartRabbitMQAt is like StartRabbitMQ, with the start script server, the Erlang in PATH, the directory data, and
// no management API, whose statistics would slow it down.
func StartRabbitMQAt(t testing.TB, server, data string) *Node {
	t.Helper()
	epmd, err := exec.LookPath("epmd")
	if err != nil {
		t.Fatal(err)
	}
	return startRabbitMQ(t, server, filepath.Dir(epmd), data, "", nil)
}

// startRabbitMQ takes Erlang's programs from the directory bin.
func startRabbitMQ(t testing.TB, server, bin, data, conf string, plugins []string) *Node {
	t.Helper()
	first := FreePorts(t, Loopback(1))
	epmdPort, distributionPort := strconv.Itoa(first+pprofPort), strconv.Itoa(first+gossipPort)
	epmd := exec.Command(filepath.Join(bin, "epmd"), "-address", "127.0.0.1", "-port", epmdPort)
	epmd.SysProcAttr = system.Child()
	if err := epmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { epmd.Process.Kill(); epmd.Wait() })

	n := At(server).node(t, data)
	n.Addr, n.HTTP = fmt.Sprint("127.0.0.1:", first+amqpPort), fmt.Sprint("127.0.0.1:", first+httpPort)
	at := func(name string) string { return filepath.Join(n.data, name) }
	for name, text := range map[string]string{
		"rabbitmq.conf": fmt.Sprintf("listeners.tcp.1 = %s\nmanagement.tcp.ip = 127.0.0.1\nmanagement.tcp.port = %d\n"+
			"distribution.listener.interface = 127.0.0.1\ncluster_name = rabbit\n%s\n", n.Addr, first+httpPort, conf),
		"plugins": "[" + strings.Join(plugins, ",") + "].", "environment": "",
	} {
		if err := os.WriteFile(at(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	n.rabbit = exec.Command(server)
	n.rabbit.Env = append(os.Environ(), "HOME="+n.data, "PATH="+bin+":"+os.Getenv("PATH"), "LANG=C.UTF-8",
		"ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT="+epmdPort, "RABBITMQ_DIST_PORT="+distributionPort, "RABBITMQ_NODENAME=rabbit@localhost",
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+sbwt none +sbwtdcpu none +sbwtdio none", // busy waiting would count as its CPU time
		"RABBITMQ_MNESIA_BASE="+at("data"), "RABBITMQ_LOG_BASE="+at("logs"), "RABBITMQ_LOGS=-", "RABBITMQ_CONFIG_FILE="+at("rabbitmq.conf"),
		"RABBITMQ_ENABLED_PLUGINS_FILE="+at("plugins"), "RABBITMQ_CONF_ENV_FILE="+at("environment"),
		"RUNNING_UNDER_SYSTEMD=true", // the script execs the node, so signals reach it
	)
	n.Restart()
	return n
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
