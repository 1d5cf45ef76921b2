package backup

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"amqpd/test/node"
)

// answers checks that a request gets a status, and a body that contains want.
func answers(t *testing.T, n *node.Node, method, path string, status int, want string) {
	t.Helper()
	if got, text := n.Request(method, "/api/mqtt/retained/"+path, ""); got != status || !strings.Contains(string(text), want) {
		t.Fatalf("%s %.80s: %d %.300s; want %d %s", method, path, got, text, status, want)
	}
}

func TestRetainedMessagesMoveToACluster(t *testing.T) {
	single, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	long := strings.Repeat("x", 5000)
	bodies := map[string]string{"a/1": "one", "a/2": "two", long: "long"}
	for i := range 1200 { // more than a page, and than a block
		bodies[fmt.Sprintf("b/%04d", i)] = strings.Repeat("y", 1000)
	}
	single.Retain("/", bodies)
	single.Kill()
	single.Restart()
	run(t, single, 0, args("backup", file), "203 messages")

	cluster := amqpd.StartCluster(t, 2)
	nodes, witness := cluster.Nodes, cluster.Add(t.TempDir(), "--cluster-witness")
	witness.Launch()
	witness.AwaitReady()
	nodes[0].Retain("/", map[string]string{"a/1": "replaced", "c": "stays"})
	run(t, witness, 0, args("restore", file), "203 messages")
	run(t, nodes[1], 0, args("ctl", "list_retained_messages", "--prefix", "a/", "topic", "payload"), "a/1\tone\na/2\ttwo\n")
	run(t, witness, 0, args("ctl", "list_retained_messages"), "topic\tpayload_bytes\n", "b/1199\t1000\nc\t5\n")
	run(t, witness, 69, args("backup", file), "no witness")
	answers(t, nodes[0], http.MethodGet, "%2F/"+long, http.StatusOK, `"payload":"long"`)

	// A node that was killed does not bring back what is deleted meanwhile.
	nodes[0].Kill()
	run(t, nodes[1], 64, args("ctl", "delete_retained_messages"), "Specify one of")
	run(t, nodes[1], 0, args("ctl", "delete_retained_messages", "--prefix", "b/"), "200 retained messages")
	run(t, nodes[1], 0, args("ctl", "delete_retained_messages", "a/1"), "Deleted 1 retained message")
	nodes[0].Restart()
	answers(t, nodes[0], http.MethodGet, "%2F", http.StatusOK, `"total":3,`)
	answers(t, nodes[0], http.MethodDelete, "%2F/a%2F1", http.StatusNotFound, "no retained message")
	run(t, nodes[0], 0, args("ctl", "delete_retained_messages", "--all"), "Deleted 3 retained messages")
	answers(t, nodes[1], http.MethodGet, "%2F", http.StatusOK, `"total":0,`)
}
