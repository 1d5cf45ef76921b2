package cli_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// twoTeams starts a node with the virtual hosts a and b, each with a user and a queue that has the message "old".
func twoTeams(t *testing.T) *testNode {
	n := startNode(t)
	for _, team := range []string{"a", "b"} {
		n.api(http.MethodPut, "/api/vhosts/"+team, object{}, nil)
		n.api(http.MethodPut, "/api/users/"+team, object{"password": "secret", "tags": ""}, nil)
		n.api(http.MethodPut, "/api/permissions/"+team+"/"+team, object{"configure": ".*", "write": ".*", "read": ".*"}, nil)
		n.ok("queue", "declare", "q", "-p", team)
		n.ok("policy", "set", "cap", "q", "max-length=10", "-p", team)
		n.ok("publish", "q", "old", "-p", team)
	}
	return n
}

func (n *testNode) wantBodies(vhost, want string) {
	n.t.Helper()
	var messages []struct{ Payload string }
	n.api(http.MethodPost, "/api/queues/"+vhost+"/q/get", object{"count": 10, "ackmode": "ack_requeue_true", "encoding": "auto"}, &messages)
	var got []string
	for _, m := range messages {
		got = append(got, m.Payload)
	}
	if strings.Join(got, " ") != want {
		n.t.Errorf("the queue in the virtual host %s has %q, want %q", vhost, got, want)
	}
}

func TestRestore_OfOneVhostChangesNoOther(t *testing.T) {
	n := twoTeams(t)
	archive := filepath.Join(t.TempDir(), "backup")
	n.ok("backup", archive)
	for _, team := range []string{"a", "b"} {
		n.ok("publish", "q", "new", "-p", team)
		n.ok("policy", "set", "cap", "q", "max-length=20", "-p", team)
	}
	n.api(http.MethodDelete, "/api/users/b", nil, nil)

	n.fails("the archive has no vhost 'c'", "restore", archive, "--replace", "-p", "c")
	n.fails("--vhost cannot be empty", "restore", archive, "--replace", "-p", "")
	contains(t, n.ok("restore", archive, "--replace", "--yes", "-p", "a").out, "purge queue 'q' in vhost 'a': 2 messages now", "virtual host a)")
	n.wantBodies("a", "old")
	n.wantBodies("b", "old new")
	contains(t, n.ok("policy", "list", "-p", "a").out, "10")
	contains(t, n.ok("policy", "list", "-p", "b").out, "20")
	contains(t, n.ok("restore", archive, "--replace", "--yes", "-p", "b").errOut, "the permissions of these users are left out")
}

func TestBackup_OfOneVhostHasNoOther(t *testing.T) {
	n, spare := twoTeams(t), startNode(t)
	archive := filepath.Join(t.TempDir(), "backup")
	contains(t, n.ok("backup", archive, "-p", "a").out, "the definitions of vhost 'a' with 1 queue, and 1 message")
	spare.ok("restore", archive)
	spare.wantBodies("a", "old")
	var definitions struct{ Users, Vhosts []object }
	spare.api(http.MethodGet, "/api/definitions", nil, &definitions)
	if len(definitions.Users) != 1 || len(definitions.Vhosts) != 2 {
		t.Errorf("the spare node has more than guest, / and a: %v", definitions)
	}
}

func TestScheduledBackup_OfOneVhostReplacesOnlyItsOwn(t *testing.T) {
	n, dir := twoTeams(t), t.TempDir()
	for _, scope := range []string{"-p a", "-p a", "", "-p b", "-p a", "-p b"} {
		n.ok(append([]string{"backup", dir, "--keep", "1"}, strings.Fields(scope)...)...)
	}
	archives, _ := filepath.Glob(filepath.Join(dir, "*.zst"))
	if len(archives) != 3 {
		t.Errorf("want one archive of the cluster and one of each virtual host, got %q", archives)
	}
}

func TestOperations_HaveTheFlagsAndExitCodesOfTheManual(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, numberLines(1, 3))
	archive, damaged := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "damaged")
	r := n.ok("backup", "-q", "-t", "60", archive)
	if r.out != "" || r.errOut != "" {
		t.Errorf("with --quiet, got %q and %q", r.out, r.errOut)
	}
	for _, line := range []string{"backup " + archive, "restore --check " + archive, "restore --append --dry-run " + archive, "restore --append " + archive} {
		var result struct{ Messages int }
		err := json.Unmarshal([]byte(n.ok(strings.Fields(line+" --json --timeout 1m")...).out), &result)
		if err != nil || result.Messages != 3 {
			t.Errorf("%s --json: got %+v, %v", line, result, err)
		}
	}
	if err := os.WriteFile(damaged, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	for line, code := range map[string]int{
		"backup": 78, "backup f --keep x": 78, "backup - --json": 78, "restore f --nonsense": 78, "migrate -p a": 78, "migrate": 78,
		"restore " + damaged: 65, "restore " + archive: 65, "backup -t 1ns " + archive: 75, "backup --node absent " + archive: 69,
	} {
		if r := n.run("", strings.Fields(line)...); r.code != code {
			t.Errorf("%s: exit code %d, want %d\n%s", line, r.code, code, r.errOut)
		}
	}
}

func TestRestore_ReplaceNeedsYesWithoutATerminal(t *testing.T) {
	n := twoTeams(t)
	archive := filepath.Join(t.TempDir(), "backup")
	n.ok("backup", archive)
	n.ok("publish", "q", "new", "-p", "a")
	r := n.fails("add --yes", "restore", archive, "--replace", "--quiet")
	contains(t, r.errOut, "queue 'q' in vhost 'a': 2 messages now")
	if r.code != 1 {
		t.Errorf("exit code %d, want 1 as for every question", r.code)
	}
	n.wantBodies("a", "old new")
	n.ok("restore", archive, "--replace", "--yes")
	n.wantBodies("a", "old")
}

func TestRestore_KnowsWhetherTheMessagesFitASizeLimit(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, numberLines(1, 20))
	archive := filepath.Join(t.TempDir(), "backup")
	n.ok("backup", archive)
	n.ok("policy", "set", "cap", "q", "max-length-bytes=40")
	n.fails("may exceed its max-length-bytes", "restore", archive, "--queue", "q", "--append")
	n.ok("policy", "set", "cap", "q", "max-length-bytes=1MB")
	contains(t, n.ok("restore", archive, "--queue", "q", "--append").out, "Restored 20 messages")
}

// A node can hold more definitions than its memory limit allows in one request.
func TestRestore_SendsLargeDefinitionsInParts(t *testing.T) {
	n, spare := twoTeams(t), startNode(t, "memory-limit", "32MB")
	for _, team := range []string{"a", "b"} { // the spare node has a memory alarm, so a restore of messages would wait
		n.ok("queue", "purge", "q", "-p", team, "--yes")
	}
	var bindings []object
	for i := range 2500 {
		bindings = append(bindings, object{
			"vhost": "b", "source": "amq.direct", "destination": "q", "routing_key": fmt.Sprint(i), "arguments": object{"note": strings.Repeat("x", 1000)},
		})
	}
	n.api(http.MethodPost, "/api/definitions", object{"bindings": bindings}, nil)
	archive := filepath.Join(t.TempDir(), "backup")
	n.ok("backup", archive)

	spare.ok("restore", archive)
	if got, want := spare.definitions(), n.definitions(); got != want {
		t.Errorf("the restored definitions differ: they have %d bytes, and the original has %d", len(got), len(want))
	}
}
