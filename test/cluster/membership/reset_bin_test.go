package membership

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/internal/api"
	"amqpd/store"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// keptDirectories returns the removals of resets, newest first.
func keptDirectories(t *testing.T, n *node.Node) (list []api.Removal) {
	t.Helper()
	must.OK(t, json.Unmarshal([]byte(command(t, n, "undo --json")), &list))
	return slices.DeleteFunc(list, func(r api.Removal) bool { return r.Kind != api.RemovedDirectory })
}

// command runs a command of amqpd on a node, and returns its output.
func command(t *testing.T, n *node.Node, line string) string {
	t.Helper()
	out, code := amqpd.Run(t, append(strings.Fields(line), "--data-dir", n.Data())...)
	if code != 0 {
		t.Fatalf("%s: %d, %s", line, code, out)
	}
	return out
}

// followSteps runs what amqpd undo prints for a directory in a shell, as an operator would on the machine of n.
func followSteps(t *testing.T, n *node.Node, r api.Removal) {
	t.Helper()
	script := strings.Join(r.Steps, "\n")
	if out := command(t, n, "undo "+r.ID); !strings.Contains(out, script) || !strings.Contains(out, "Nothing has changed") {
		t.Fatalf("the undo prints %s", out)
	}
	script = regexp.MustCompile(`# For each .* run: (.*) QUEUE`).ReplaceAllString(script, "$1 replicated")
	dir, err := os.MkdirTemp("", "steps") //nolint:usetesting // it must be short enough for the path of a socket
	must.OK(t, err)
	defer os.RemoveAll(dir)
	must.OK(t, os.Symlink(amqpd.Command().Path, filepath.Join(dir, "amqpd")))
	shell := exec.CommandContext(t.Context(), "sh", "-exc", "trap 'kill $! 2>/dev/null || true; wait' EXIT\n"+script)
	shell.Dir, shell.Env = dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "AMQPD_DATA_DIR=" + n.Data()}
	out, err := shell.CombinedOutput()
	if err != nil {
		t.Fatalf("the steps: %v\n%s", err, out)
	}
}

func wantMessage(t *testing.T, n *node.Node, queue string) {
	t.Helper()
	if out := command(t, n, "queue peek "+queue); !strings.Contains(out, "precious") {
		t.Errorf("%s has %s", queue, out)
	}
}

func TestReset_KeepsTheDataInTheBin(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	reset := func(want string) {
		run(t, n, step{"stop_app", "", 0}, step{"reset", want, 0}, step{"reset", "", 0}, step{"start_app", "", 0})
	}
	command(t, n, "queue declare orders")
	command(t, n, "publish orders precious")
	reset("The bin keeps the node's old data until")
	reset("")
	n.Stop()
	command(t, n, "check")
	n.Launch()
	n.AwaitReady()
	list := keptDirectories(t, n)
	if len(list) != 1 || list[0].Bytes == 0 || list[0].Until.Sub(list[0].At) != 24*time.Hour {
		t.Fatalf("after the resets of a used and of a blank node, the bin has %+v", list)
	}
	followSteps(t, n, list[0])
	wantMessage(t, n, "orders")

	reset("--forget")
	list = keptDirectories(t, n)
	if len(list) != 2 {
		t.Fatalf("after a second reset the bin has %+v", list)
	}
	wantFolders := func(want int) error {
		folders, err := os.ReadDir(filepath.Join(n.Data(), store.KeptDir))
		if err == nil && len(folders) != want {
			err = fmt.Errorf("the folders are %v", folders)
		}
		return err
	}
	command(t, n, "undo --forget --yes "+list[0].ID)
	must.OK(t, wantFolders(1))
	n.Stop()
	n.SetFlags("--bin-time", "0")
	n.Launch()
	n.AwaitReady()
	must.Within(t, time.Minute, func() error { return wantFolders(0) })
	command(t, n, "queue declare orders")
	reset("the bin is off")
}

// The separate node has the identity of a member, and must leave that member's cluster alone.
func TestReset_KeepsTheDataOfAMember(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 3)
	n, other := c.Nodes[2], c.Nodes[0]
	fill := func(on *node.Node, name string, replicas int) {
		on.Ask("PUT", "/api/queues/%2F/"+name, fmt.Sprintf(`{"durable":true,"arguments":{"x-queue-type":"quorum","x-quorum-initial-group-size":%d}}`, replicas))
		command(t, on, "publish "+name+" precious")
	}
	fill(n, "own", 1)
	fill(n, "replicated", 3)
	fill(other, "followed", 3)
	run(t, n, step{"stop_app", "", 0}, step{"force_reset", "The bin keeps", 0}, step{"start_app", "", 0})
	list := keptDirectories(t, other)
	if len(list) != 1 {
		t.Fatalf("the bin has %+v", list)
	}
	before := members(t, other)
	command(t, other, "queue promote --yes own "+before[0])
	followSteps(t, n, list[0])
	wantMessage(t, other, "own")
	for queue, want := range map[string]int{"replicated": 2, "followed": 1} { // only the first was promoted in the copy
		if out := command(t, other, "queue peek "+queue); strings.Count(out, "precious") != want {
			t.Errorf("%s has %s", queue, out)
		}
	}
	if after := members(t, other); !slices.Equal(before, after) {
		t.Errorf("the members were %v, and are %v", before, after)
	}
}
