package bench

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/system"
	"amqpd/test/node"
)

// startRabbitMQ starts a cluster of count RabbitMQ nodes on loopback, with the start script server and default
// settings. It needs no root. The statistics of the management plugin slow it down, so it has only the given plugins.
func startRabbitMQ(t *testing.T, server string, count int, plugins ...string) (nodes []process) {
	t.Helper()
	port := func() int { return node.FreePorts(t, node.Loopback(1)) }
	epmd, members := port(), "cluster_formation.peer_discovery_backend = classic_config\n"
	for i := range count {
		members += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = bench%d@localhost\n", i+1, i)
	}
	launch(t, t.TempDir(), exec.Command("epmd", "-address", "127.0.0.1", "-port", fmt.Sprint(epmd)))
	for i := range count {
		dir, at := t.TempDir(), port()
		address := fmt.Sprint("127.0.0.1:", at)
		secure := newTLSListener(t, at+2)
		conf := members + secure.conf() + "distribution.listener.interface = 127.0.0.1\nlisteners.tcp.1 = " + address + "\n"
		web, enabled := port(), "["+strings.Join(plugins, ",")+"]."
		if slices.Contains(plugins, "rabbitmq_management") {
			conf += fmt.Sprintln("management.tcp.ip = 127.0.0.1\nmanagement.tcp.port =", web)
		}
		for name, text := range map[string]string{"rabbitmq.conf": conf, "plugins": enabled, ".erlang.cookie": "KNOWNTOALLNODESOFTHETEST", "environment": ""} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o400); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command(server)
		cmd.Env = append(os.Environ(), "HOME="+dir, "LANG=C.UTF-8", fmt.Sprint("ERL_EPMD_PORT=", epmd),
			fmt.Sprintf("RABBITMQ_NODENAME=bench%d@localhost", i), fmt.Sprint("RABBITMQ_DIST_PORT=", at+1),
			"RABBITMQ_MNESIA_BASE="+dir+"/data", "RABBITMQ_LOG_BASE="+dir, "RABBITMQ_LOGS=-", "RABBITMQ_CONFIG_FILE="+dir+"/rabbitmq.conf",
			"RABBITMQ_ENABLED_PLUGINS_FILE="+dir+"/plugins", "RABBITMQ_CONF_ENV_FILE="+dir+"/environment",
			"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=+sbwt none +sbwtdcpu none +sbwtdio none", // busy waiting would count as CPU time
			"RUNNING_UNDER_SYSTEMD=true", // the script execs the node, which keeps its process ID
		)
		launch(t, dir, cmd)
		nodes = append(nodes, process{address, cmd.Process.Pid, secure, fmt.Sprint("127.0.0.1:", web)})
	}
	for _, n := range nodes {
		awaitListener(t, n.address)
	}
	return nodes
}

// launch starts a program in dir, and kills it at the end of the test. A failed test shows the end of its output.
func launch(t *testing.T, dir string, cmd *exec.Cmd) {
	t.Helper()
	log, err := os.Create(filepath.Join(dir, "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = dir, log, log, system.Child()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		if cmd.Wait(); t.Failed() {
			output, _ := os.ReadFile(log.Name())
			t.Logf("%s said:\n%s", cmd.Path, output[max(len(output)-2000, 0):])
		}
	})
}

func awaitListener(t *testing.T, address string) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		c, err := net.Dial("tcp", address)
		if err == nil {
			c.Close()
			return
		}
		if time.Since(began) > 6*node.Patience {
			t.Fatalf("RabbitMQ does not start: %v", err)
		}
	}
}
