package cli_test

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"
)

func TestFind_ReplayAndErase(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "orders")
	n.api(http.MethodPut, "/api/queues/%2F/log", object{"durable": true, "arguments": object{"x-queue-type": "stream"}}, nil)
	n.ok("policy", "set", "keep", "^orders$", "bin-keeps=all")
	for _, queue := range []string{"orders", "log"} {
		n.ok("publish", queue, "first", "--header", "customer=7")
		n.ok("publish", queue, "second", "--header", "customer=8")
	}
	n.ok("consume", "orders", "--count", "2", "--exec", "true")
	contains(t, n.ok("find", "--header", "customer=7").out, "acked", "at offset 0", "first")
	contains(t, n.ok("find", "--contains", "second", "--full", "--since", "1h").out, `customer="8"`, "second")
	contains(t, n.ok("find", "--message-id", "none").errOut, "No message matches", "bin-keeps=all")
	contains(t, n.ok("find", "--queue", "ordres", "--fate", "rejected").errOut, `nothing to examine in "ordres"`, "--reason")
	second := n.ok("find", "--contains", "second", "--fate", "acked").out
	shown := regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d`).FindString(second)
	contains(t, n.ok("find", "--since", shown, "--until", shown).out, "second")
	contains(t, n.ok("find", "--header", "customer", "--count", "1").errOut, "there may be more")
	if out := n.ok("queue", "peek", "log", "--header", "customer=8").out; strings.Contains(out, "first") || !strings.Contains(out, "second") {
		t.Errorf("the stream's matches are %s", out)
	}
	var result struct{ Messages []struct{ Removal string } }
	if err := json.Unmarshal([]byte(n.ok("find", "--fate", "acked", "--json").out), &result); err != nil || len(result.Messages) != 2 {
		t.Fatalf("the result is %+v: %v", result, err)
	}
	id := result.Messages[0].Removal

	contains(t, n.ok("undo", id, "--dry-run", "--contains", "second").out, "leaves out the 2 acknowledged messages", "The filters match 0 messages")
	contains(t, n.fails("add --yes", "undo", id, "--fate", "acked", "--contains", "second").errOut, "The filters match 1 message.", "side effects")
	contains(t, n.ok("undo", id, "--fate", "acked", "--contains", "second", "--yes").out, "Brought back 1 message.")
	n.holds("orders", "second")

	contains(t, n.fails("add --yes", "undo", "--forget", "--header", "customer=7").errOut, "This erases 1 matching message", "so they stay")
	r := n.ok("undo", "--forget", "--header", "customer=7", "--yes")
	contains(t, r.out+r.errOut, "Erased 1 message from the bins.", `1 message in the stream "log"`)
	contains(t, n.ok("undo").errOut, "The bin has nothing")
}

func TestFind_RefusesWhatWouldMatchTooMuch(t *testing.T) {
	n := startNode(t)
	n.fails("say what to find", "find")
	n.fails("--header cannot be empty", "undo", "--forget", "--header", "", "--yes")
	n.fails("unknown fate", "find", "--fate", "aked")
	n.fails("--since: give an age", "find", "--since", "yesterdy")
	n.fails("later than until", "find", "--since", "1h", "--until", "2h")
	n.fails("ID is missing", "undo", "--fate", "acked")
}
