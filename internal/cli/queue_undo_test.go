package cli_test

import (
	"net/http"
	"strings"
	"testing"
)

func TestQueue_QuestionsAndStatusKnowTheStandby(t *testing.T) {
	n := startNode(t)
	for _, queue := range []string{"orders", "logs"} {
		n.ok("queue", "declare", queue)
		n.fill(queue, "one")
	}
	if out := n.ok("queue", "purge", "orders", "--dry-run").out + n.ok("status").out; strings.Contains(strings.ToLower(out), "standby") {
		t.Errorf("without a standby:\n%s", out)
	}
	n.api(http.MethodPut, "/api/standbys/ID1", object{
		"name": "dr1", "dir": "/srv/points", "interval": 10_000, "keep": 86_400_000, "exclude": "^logs$",
		"has_point": true, "point_age": 4000, "last_queue": 1000,
	}, nil)
	contains(t, n.ok("status").out, "dr1 is current: its last complete point was 4s old")
	for _, action := range []string{"purge", "delete"} {
		contains(t, n.ok("queue", action, "orders", "--dry-run").out, "can undo this with the standby on dr1", "amqpd restore /srv/points --at", "--queue orders")
		contains(t, n.ok("queue", action, "logs", "--dry-run").out, "Do not count on undoing this", "is excluded")
	}
	contains(t, n.as("management").ok("queue", "purge", "orders", "--dry-run").out, "an administrator can undo this", "amqpd restore DIR --at")
}
