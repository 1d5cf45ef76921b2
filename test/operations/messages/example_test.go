package messages

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// exampleBlock matches the indented lines below the heading of the page's example.
var exampleBlock = regexp.MustCompile(`(?m)^## An example\n\n.*\n\n((?:    .*\n|\n)+)`)

// The example of the reference page runs as it is printed.
func TestExample(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/cli.md")
	must.OK(t, err)
	found := exampleBlock.FindSubmatch(page)
	if found == nil {
		t.Fatal("the page has no example")
	}
	for _, size := range []int{1, 3} {
		for _, way := range []string{"socket", "url"} {
			t.Run(fmt.Sprintf("nodes=%d/%s", size, way), func(t *testing.T) {
				t.Parallel()
				var n *node.Node
				if size == 1 {
					n = amqpd.Start(t)
				} else {
					n = amqpd.StartCluster(t, size).Nodes[1]
				}
				variable := "AMQPD_DATA_DIR=" + n.Data()
				if way == "url" { // policymaker is the least tag that may set a policy
					n.Ask(http.MethodPut, "/api/users/app", `{"password":"secret","tags":"policymaker"}`)
					n.Ask(http.MethodPut, "/api/permissions/%2F/app", `{"configure":"^(orders|archive|events)$","write":".*","read":"^(orders|archive|events)$"}`)
					variable = "AMQPD_URL=http://app:secret@" + n.HTTP
				}
				checkExample(t, n, size, runScript(t, string(found[1]), variable))
			})
		}
	}
}

// runScript runs shell commands that must all succeed, and returns both of their outputs.
func runScript(t *testing.T, script, variable string) string {
	dir := t.TempDir()
	binary, err := filepath.Abs(amqpd.Command().Path)
	must.OK(t, err)
	must.OK(t, os.Symlink(binary, filepath.Join(dir, "amqpd")))
	must.OK(t, os.WriteFile(filepath.Join(dir, "paid.json"), []byte(`{"order": 1}`), 0o600))
	ctx, cancel := context.WithTimeout(t.Context(), must.Timeout)
	defer cancel()
	shell := exec.CommandContext(ctx, "sh", "-e", "-c", script)
	shell.Dir, shell.WaitDelay = dir, time.Second
	shell.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), variable)
	out, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// checkExample checks what the example has printed, and what it has left on the node.
func checkExample(t *testing.T, n *node.Node, size int, output string) {
	if !strings.Contains(output, "\nHello\none\ntwo\n") || strings.Count(output, "Hello") != 2 {
		t.Errorf("peek and consume should each print the messages:\n%s", output)
	}
	n.Shows("/api/queues?columns=name,messages", `^\[{("name":"orders",?|"messages":0,?){2}}\]`)
	n.Shows("/api/exchanges/%2F/events", `"type":"topic"`, `"publish_out":1\b`)
	var orders struct {
		Settings map[string]any `json:"effective_policy_definition"`
	}
	must.OK(t, json.Unmarshal(n.Ask(http.MethodGet, "/api/queues/%2F/orders", ""), &orders))
	must.Equal(t, orders.Settings["message-ttl"], any(86400000.0))
	if size > 1 {
		n.Shows("/api/queues/%2F/orders", `"synchronised_slave_nodes":\["[^"]+","[^"]+"\]`)
	}
}
