package cli_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func isPage(r *http.Request) bool {
	return strings.HasSuffix(r.URL.Path, "/browse") || strings.HasSuffix(r.URL.Path, "/messages")
}

func TestPeek_AllEndsWhilePublishersGoOn(t *testing.T) {
	const page, mostPages = 500, 6
	n := startNode(t)
	for _, kind := range []string{"classic", "stream"} {
		n.queueWith(kind, object{"x-queue-type": kind}, numberLines(1, page+1))
		var pages atomic.Int32
		remote := n.behindProxy(func(r *http.Request) {
			if isPage(r) && pages.Add(1) < mostPages {
				n.run(strings.Repeat("later\n", page), "publish", kind)
			}
		})
		contains(t, remote.ok("queue", "peek", kind, "--all", "--json").out, `"payload":"501"`)
		if pages.Load() >= mostPages {
			t.Errorf("the command has read the %s queue until its publishers stopped", kind)
		}
	}
}

func TestPeek_AllReadsBeyondDeadLettersThatWait(t *testing.T) {
	n := startNode(t)
	arguments := object{"x-queue-type": "quorum", "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once", "x-dead-letter-exchange": "missing"}
	n.queueWith("q", arguments, numberLines(1, 1101))
	n.api(http.MethodPost, "/api/queues/%2F/q/get", object{"count": 1100, "ackmode": "reject_requeue_false", "encoding": "auto"}, nil)
	contains(t, n.ok("queue", "peek", "q", "--all", "--json").errOut, "Saved 1,101 messages")
}

func TestPeek_AllSaysThatMessagesHaveLeft(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", object{}, numberLines(1, 600))
	if notes := n.ok("queue", "peek", "q", "--all", "--json", "--contains", "7").errOut; strings.Contains(notes, "Warning") {
		t.Errorf("a quiet queue gives %q", notes)
	}
	remote := n.behindProxy(func(r *http.Request) {
		if r.URL.Query().Has("cursor") {
			n.run("", "queue", "purge", "q", "--yes")
		}
	})
	contains(t, remote.ok("queue", "peek", "q", "--all", "--json").errOut, "Saved 500 messages", "at least 100 messages left the queue")
}
