package cli_test

import (
	"net/http"
	"testing"
	"time"
)

// withWaitingLetters creates the queue "source" with three at-least-once dead letters, which wait for a route from the
// exchange "dlx".
func (n *testNode) withWaitingLetters() {
	n.t.Helper()
	n.queueWith("source", object{
		"x-queue-type": "quorum", "x-dead-letter-exchange": "dlx", "x-dead-letter-strategy": "at-least-once",
		"x-overflow": "reject-publish", "x-message-ttl": 1,
	}, numberLines(1, 3))
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		var q struct {
			Letters int `json:"messages_dlx"`
		}
		n.api(http.MethodGet, "/api/queues/%2F/source", nil, &q)
		if q.Letters == 3 {
			return
		}
		if time.Now().After(deadline) {
			n.t.Fatalf("%d dead letters wait, want 3", q.Letters)
		}
	}
}

func TestQueue_CountsWaitingDeadLetters(t *testing.T) {
	n := startNode(t)
	n.withWaitingLetters()
	contains(t, n.ok("queue", "delete", "source", "--dry-run").out, "has 3 messages, which will be deleted", "includes 3 dead letters")
	n.fails("add --yes", "queue", "delete", "source")
	contains(t, n.ok("queue", "purge", "source", "--dry-run").out, "nothing to purge", "keeps the 3 dead letters")
	var q struct {
		Messages int `json:"messages_ram"`
		Bytes    int `json:"message_bytes_ram"`
	}
	n.api(http.MethodGet, "/api/queues/%2F/source", nil, &q)
	if q.Messages != 0 || q.Bytes != 0 {
		t.Errorf("in memory: %+v, want nothing", q)
	}
}
