package nodeclient

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"amqpd/internal/rabbitmq/rabbitenv"
)

// emptyMachine gives the test a home and a working directory of its own, and no usual places outside them.
func emptyMachine(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("HOME", t.TempDir())
	for _, name := range []string{"AMQPD_URL", "AMQPD_DATA_DIR", "RABBITMQ_NODENAME", "RABBITMQ_MNESIA_DIR", "RABBITMQ_MNESIA_BASE"} {
		t.Setenv(name, "")
	}
	t.Setenv(rabbitenv.FileVariable, filepath.Join(t.TempDir(), "none"))
	usual, users := defaultDirs, serviceUsers
	defaultDirs, serviceUsers = []string{"./data", "./amqpd-data"}, nil
	t.Cleanup(func() { defaultDirs, serviceUsers = usual, users })
}

// startNode answers on the socket in dir like a node of a cluster with the given members, until kill is called.
func startNode(t *testing.T, name, dir string, members ...string) (kill func()) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", filepath.Join(dir, SocketName))
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc(IdentityPath, func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(Identity{Node: name, Running: true})
	})
	mux.HandleFunc("/api/nodes", func(w http.ResponseWriter, _ *http.Request) {
		var nodes []map[string]any
		for _, member := range members {
			nodes = append(nodes, map[string]any{"name": member, "running": true})
		}
		json.NewEncoder(w).Encode(nodes)
	})
	go http.Serve(l, mux)
	t.Cleanup(func() { l.Close() })
	if _, err := Announce(name, dir); err != nil {
		t.Fatal(err)
	}
	return func() { l.Close() }
}

// found returns the name of the node whose own socket a command reaches, or else the error.
func found(t *testing.T, target Target) string {
	t.Helper()
	n, err := target.Find(t.Context())
	if err != nil {
		return err.Error()
	}
	defer n.Close()
	if n.ViaPeer {
		return "through a peer"
	}
	return n.Node
}

func TestFind_ByName(t *testing.T) {
	emptyMachine(t)
	startNode(t, "second@host", "elsewhere")
	if got := found(t, Target{}); !strings.Contains(got, "no node runs here") || !strings.Contains(got, "--node can name second@host in ") {
		t.Errorf("without a name: %s", got)
	}
	startNode(t, "first@host", "data", "third@host")
	startNode(t, "third@host", "clustered")
	for name, want := range map[string]string{"": "first@host", "second": "second@host", "second@host": "second@host", "third": "third@host"} {
		if got := found(t, Target{Node: name}); got != want {
			t.Errorf("the name %q finds %s", name, got)
		}
	}
	t.Setenv("RABBITMQ_NODENAME", "second")
	if got := found(t, Target{}); got != "second@host" {
		t.Errorf("the variable finds %s", got)
	}
	if got := found(t, Target{Node: "second", DataDir: "data"}); !strings.Contains(got, "the node here is first@host") {
		t.Errorf("a named directory finds %s", got)
	}
}

func TestFind_NeverGuessesBetweenNamesakes(t *testing.T) {
	emptyMachine(t)
	startNode(t, "mq@a", "one")
	kill := startNode(t, "mq@b", "two")
	if got := found(t, Target{Node: "mq"}); !strings.Contains(got, "choose one with --data-dir") {
		t.Errorf("two nodes fit, and the command finds %s", got)
	}
	kill()
	if got := found(t, Target{Node: "mq"}); got != "mq@a" {
		t.Errorf("after a kill, the command finds %s", got)
	}
	startNode(t, "other@a", "three")
	if links := readLinks(filepath.Join(os.Getenv("HOME"), linksDir)); len(links) != 2 {
		t.Errorf("the next start leaves the links %v", links)
	}
}

func TestFind_NoOtherNodeWhenTheNamedOneIsDown(t *testing.T) {
	emptyMachine(t)
	t.Setenv("RABBITMQ_NODENAME", "second")
	kill := startNode(t, "first@host", "data")
	if got := found(t, Target{}); !strings.Contains(got, "the node here is") {
		t.Errorf("a command finds %s", got)
	}
	kill()
	startNode(t, "amqpd@node1", "amqpd-cluster/node1")
	if got := found(t, Target{}); !strings.Contains(got, "the node here is") {
		t.Errorf("beside a local cluster, a command finds %s", got)
	}
}

func TestFind_TheNameInTheShellFileCountsOnceTheNodeHasData(t *testing.T) {
	emptyMachine(t)
	startNode(t, "other@host", "amqpd-data")
	if err := os.WriteFile(os.Getenv(rabbitenv.FileVariable), []byte("NODENAME=rabbit\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := found(t, Target{}); got != "other@host" {
		t.Errorf("with the file of a RabbitMQ, a command finds %s", got)
	}
	if err := errors.Join(os.Mkdir("data", 0o700), os.WriteFile("data/FORMAT", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if got := found(t, Target{}); !strings.Contains(got, "the node here is") {
		t.Errorf("with the file of a stopped node, a command finds %s", got)
	}
}

// stop --idempotent relies on this.
func TestFind_ALocalNodeIsDownWithoutACookie(t *testing.T) {
	emptyMachine(t)
	for _, name := range []string{"AMQPD_CLUSTER_SECRET", "RABBITMQ_ERLANG_COOKIE"} {
		t.Setenv(name, "")
	}
	for name, down := range map[string]bool{"rabbit@localhost": true, "rabbit@elsewhere.invalid": false} {
		t.Setenv("RABBITMQ_NODENAME", name)
		_, err := Target{}.Find(t.Context())
		if failed, _ := errors.AsType[*Unreachable](err); failed == nil || failed.Down != down {
			t.Errorf("%s gives %#v", name, err)
		}
	}
}

func TestFind_ThroughTheShellFile(t *testing.T) {
	emptyMachine(t)
	startNode(t, "moved@host", "disk/amqpd")
	if err := os.WriteFile(os.Getenv(rabbitenv.FileVariable), []byte("MNESIA_BASE=disk\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := found(t, Target{}); got != "moved@host" {
		t.Errorf("the command finds %s", got)
	}
}

func TestFind_ALocalClusterWithoutAFlag(t *testing.T) {
	emptyMachine(t)
	startNode(t, "amqpd@node2", "amqpd-cluster/node2", "amqpd@node3")
	startNode(t, "amqpd@node3", "amqpd-cluster/node3")
	startNode(t, "amqpd@node3", "another-cluster/node3")
	for name, want := range map[string]string{"": "amqpd@node2", "amqpd@node3": "amqpd@node3"} {
		if got := found(t, Target{Node: name}); got != want {
			t.Errorf("the name %q finds %s", name, got)
		}
	}
}
