package cli_test

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/cli/ctl"
)

var undoCommand = regexp.MustCompile(`To undo: amqpd undo (\w+) `)

// removes runs a command that removes something, and returns the ID that it prints.
func (n *testNode) removes(contents string, args ...string) (id string) {
	n.t.Helper()
	r := n.ok(args...)
	match := undoCommand.FindStringSubmatch(r.errOut)
	if match == nil || !strings.Contains(r.errOut, "The bin keeps "+contents+" until ") || strings.Contains(r.out, "bin") {
		n.t.Fatalf("%q has printed %+v", args, r)
	}
	return match[1]
}

func TestUndo_OfAPurge(t *testing.T) {
	n := startNode(t)
	contains(t, n.ok("undo").errOut, "The bin has nothing")
	n.ok("queue", "declare", "orders")
	n.fill("orders", "one", "two")
	contains(t, n.ok("queue", "purge", "orders", "--dry-run").out, "The bin has room now. It keeps what this removes for up to 24h,")
	id := n.removes(`2 messages purged from "orders"`, "queue", "purge", "orders", "--yes")
	contains(t, n.ok("undo").out, id, "purged", "orders")
	contains(t, n.ok("undo", "--queue", "other").errOut, "no such removals")
	var list []struct{ ID, Queue string }
	if err := json.Unmarshal([]byte(n.ok("undo", "--json", "--queue", "orders").out), &list); err != nil || len(list) != 1 || list[0].ID != id {
		t.Errorf("the list is %v: %v", list, err)
	}

	n.fill("orders", "three")
	n.fails("add --yes", "undo", id)
	contains(t, n.ok("undo", id, "--dry-run").out, "This brings back 2 messages")
	n.fails("is not from the virtual host", "undo", id, "--vhost", "other", "--yes")
	n.holds("orders", "three")
	contains(t, n.ok("undo", id, "--yes").out, "Brought back 2 messages.", "virtual host /")
	n.fails("may have been undone", "undo", id, "--yes")
	n.holds("orders", "three", "one", "two")
	contains(t, n.as("management").ok("events", "--queue", "orders", "--json").out,
		"brought back 2 messages of queue “orders” from the bin.", `"removal":"`+id+`"`)
}

func TestUndo_ToAnotherQueueOrNever(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "orders")
	n.fill("orders", "one", "two")
	discarded := n.removes(`1 message discarded from "orders"`, "queue", "discard", "orders", "--contains", "one", "--yes")
	deleted := n.removes(`the deleted queue "orders" with 1 message`, "queue", "delete", "orders", "--yes")
	n.ok("undo", discarded, "--to", "check", "--yes")
	n.holds("check", "one")
	n.fails("add --yes", "undo", deleted, "--forget")
	contains(t, n.ok("undo", deleted, "--forget", "--yes").out, "Erased the deleted queue")
	contains(t, n.ok("undo", "--json").out, "[]")
	contains(t, n.ok("events").out, "from the bin, into queue “check”.", "erased 1 message of queue “orders” from the bin.")

	n.fails("ID is missing", "undo", "--forget")
	n.fails("ID cannot be empty", "undo", "")
	n.fails("--to cannot be empty", "undo", "1", "--to", "")
	n.fails("cannot obey --to", "undo", "1", "--to", "q", "--forget")
	n.fails("only filters the list", "undo", "1", "--queue", "q")
}

func TestUndo_SaysThatAQueueWasDeclaredAgainInAnotherWay(t *testing.T) {
	n := startNode(t)
	deleted := func(name string) (id string) {
		n.queueWith(name, object{"x-queue-type": "quorum", "x-max-length": 9}, "one\n")
		return n.removes(`the deleted queue "`+name+`" with 1 message`, "queue", "delete", name, "--yes")
	}
	id := deleted("alike")
	n.queueWith("alike", object{"x-max-length": 9, "x-queue-type": "quorum"}, "")
	n.ok("undo", id, "--yes")

	id = deleted("plain")
	n.ok("queue", "declare", "plain")
	r := n.fails("1 of the definitions could not be brought back", "undo", id, "--yes")
	contains(t, r.errOut, "It is now a classic queue", "was a quorum queue", `"x-max-length":9`)
	n.holds("plain", "one")
}

func (n *testNode) publishPersistent(queue string, bodies ...string) {
	n.t.Helper()
	for _, body := range bodies {
		n.ok("publish", queue, body)
	}
}

func TestUndo_OfALoweredLimitFailsUntilItIsRaised(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "orders")
	n.publishPersistent("orders", "one", "two", "three")
	id := n.removes(`2 messages from the history of the queue "orders" (maxlen)`, "policy", "set", "cap", "^orders$", "max-length=1", "--yes")
	r := n.fails("the bin still has 2 of the messages", "undo", id, "--yes", "--json")
	contains(t, r.errOut, "Fix the cause first")
	contains(t, r.out, `"left": 2`, `"skipped": []`)
	n.ok("policy", "delete", "cap")
	n.ok("undo", id, "--yes")
	n.holds("orders", "three", "one", "two")
}

func TestUndo_BringsBackWhatConsumeHasPrintedButNotWhatAWorkerHasDone(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "orders")
	n.publishPersistent("orders", "printed", "done")
	n.ok("consume", "orders", "--count", "1")
	n.ok("consume", "orders", "--count", "1", "--exec", "true")
	contains(t, n.ok("undo").out, "history: taken")
	var list []struct{ ID string }
	n.api(http.MethodGet, "/api/bin", nil, &list)
	n.ok("undo", list[0].ID, "--yes")
	n.holds("orders", "printed")
}

func TestUndo_QuestionSaysThatAPolicyKeepsNothing(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "orders")
	n.fill("orders", "one")
	n.ok("policy", "set", "private", "^orders$", "bin-keeps=nothing")
	r := n.ok("queue", "purge", "orders", "--dry-run")
	contains(t, r.out+r.errOut, "bin-keeps=nothing applies")
}

func TestUndo_OfAVirtualHostReturnsItsPermissionsOnRequest(t *testing.T) {
	n := startNode(t)
	n.api(http.MethodPut, "/api/vhosts/my%20shop", object{}, nil)
	n.api(http.MethodPut, "/api/users/o'neil", object{"password": "secret", "tags": ""}, nil)
	n.api(http.MethodPut, "/api/permissions/my%20shop/o'neil", object{"configure": "", "write": "^a$", "read": ".*"}, nil)
	n.api(http.MethodPut, "/api/topic-permissions/my%20shop/o'neil", object{"exchange": "amq.topic", "write": "", "read": "^own"}, nil)
	n.api(http.MethodDelete, "/api/vhosts/my%20shop", nil, nil)
	n.api(http.MethodPut, "/api/vhosts/my%20shop", object{}, nil)
	var list []struct{ ID string }
	n.api(http.MethodGet, "/api/bin", nil, &list)
	contains(t, n.ok("undo").out, "deleted vhost", "my shop (former)")
	n.fails("cannot obey --to", "undo", list[0].ID, "--to", "q")
	contains(t, n.fails("return only with --access", "undo", list[0].ID, "--yes").errOut, "its name now belongs to a new one", "the permission of 'o'neil'")
	contains(t, n.ok("undo", list[0].ID, "--yes", "--access").errOut, "Users get the access back")
	var topics []struct{ Read string }
	n.api(http.MethodGet, "/api/topic-permissions/my%20shop/o'neil", nil, &topics)
	if len(topics) != 1 || topics[0].Read != "^own" {
		t.Errorf("the topic permissions are %+v", topics)
	}
}

func TestUndo_OfAPolicyShowsItsRisks(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "orders")
	n.ok("policy", "set", "cap", "^orders$", "max-length=1", "--yes")
	n.ok("policy", "delete", "cap", "--yes")
	n.fill("orders", "one", "two")
	contains(t, n.ok("undo").out, "changed: 1 policy", "cap")
	var list []struct{ ID string }
	n.api(http.MethodGet, "/api/bin", nil, &list)
	contains(t, n.fails("add --yes", "undo", list[0].ID).errOut, "the policy 'cap'", `"max-length":1`, "Warning: ")
	n.fails("cannot obey --to", "undo", list[0].ID, "--to", "q")
	n.holds("orders", "one", "two")
	contains(t, n.ok("undo", list[0].ID, "--yes").out, "Brought back 1 definition.")
}

func TestUndo_OfAWholeApply(t *testing.T) {
	n := startNode(t)
	apply := func(text string, flags ...string) string {
		file := filepath.Join(t.TempDir(), "topology.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return n.ok(append([]string{"apply", file, "--name", "shop", "--yes"}, flags...)...).errOut
	}
	const right = `exchanges: [{name: events, type: topic}]
queues: [{name: orders}, {name: audit}]
bindings: [{source: events, destination: orders, destination_type: queue, routing_key: "#"}]
policies: [{name: cap, pattern: ^audit$, definition: {max-length: 9}}]
`
	apply(right)
	contains(t, n.ok("undo").errOut, "The bin has nothing")
	n.fill("orders", "one")
	said := apply("queues: [{name: other}]\n", "--prune", "--discard")
	contains(t, said, "1 binding, 1 exchange, 1 policy, 2 queues that an apply has deleted or overwritten")
	r := n.ok("undo", undoCommand.FindStringSubmatch(said)[1], "--yes")
	contains(t, r.out+r.errOut, "Brought back 1 message and 5 definitions.", "the queue 'other'")
	contains(t, n.ok("undo").errOut, "The bin has nothing")
	n.holds("orders", "one")
	n.api(http.MethodGet, "/api/bindings/%2F/e/events/q/orders/%2523", nil, nil)
}

func TestUndo_IsOfferedByApplyAndRestore(t *testing.T) {
	n := startNode(t)
	file, archive := filepath.Join(t.TempDir(), "topology.yaml"), filepath.Join(t.TempDir(), "backup")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("queues: [{name: orders}]\n")
	n.ok("apply", file, "--name", "shop")
	n.fill("orders", "one")
	n.ok("backup", archive)
	n.fill("orders", "two")
	n.removes(`2 messages purged from "orders"`, "restore", archive, "--replace", "--yes")
	write("queues: [{name: other}]\n")
	n.removes(`the deleted queue "orders" with 1 message`, "apply", file, "--name", "shop", "--prune", "--discard", "--yes")
}

func TestUndo_CommandsSayThatTheBinIsOff(t *testing.T) {
	n := startNode(t, "bin-time", "0")
	n.ok("queue", "declare", "orders")
	n.fill("orders", "one")
	contains(t, n.ok("queue", "purge", "orders", "--dry-run").out, "The bin is off, so this cannot be undone.")
	contains(t, n.ok("queue", "purge", "orders", "--yes").errOut, "Nothing was kept for an undo, because the bin is off.")
	contains(t, n.ok("undo").errOut, "is off")
}

func TestUndo_IsOfferedByCtlButNotToRabbitMQScripts(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "orders")
	purge := func(tool string, flags ...string) (errOut string) {
		n.fill("orders", "one")
		var out, notes strings.Builder
		args := slices.Concat(n.flags, flags, []string{"purge_queue", "orders"})
		if code := ctl.Run(tool, args, ctl.IO{Out: &out, Err: &notes}); code != 0 || strings.Contains(out.String(), "bin") {
			t.Fatalf("%s exits with %d: %s%s", tool, code, &out, &notes)
		}
		return notes.String()
	}
	contains(t, purge("amqpd ctl"), `The bin keeps 1 message purged from "orders" until`, "To undo: amqpd undo ", "--forget")
	if notes := purge("amqpd ctl", "-q") + purge("rabbitmqctl"); notes != "" {
		t.Errorf("a script gets %q", notes)
	}
}
