package cli_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// routeCuts are the commands that cut the route which withDeadLetterRoute creates.
var routeCuts = [][]string{{"queue", "delete", "dead"}, {"exchange", "unbind", "dlx", "dead"}, {"exchange", "delete", "dlx"}}

// withDeadLetterRoute creates the queue "source", whose dead letters go to the queue "dead". They get there through a binding
// of the exchange "dlx", which has no other.
func (n *testNode) withDeadLetterRoute(lines string) {
	n.ok("exchange", "declare", "dlx", "--type", "fanout")
	n.ok("queue", "declare", "dead")
	n.ok("exchange", "bind", "dlx", "dead")
	n.queueWith("source", object{"x-dead-letter-exchange": "dlx"}, lines)
}

func TestDeletions_AskBeforeCuttingADeadLetterRoute(t *testing.T) {
	n := startNode(t)
	user := n.as("management")
	n.withDeadLetterRoute("")
	for _, cut := range routeCuts {
		contains(t, user.fails("add --yes", cut...).errOut, "source will drop messages")
	}
	user.ok("queue", "delete", "dead", "--yes")
}

// Two empty queues share a dead-letter exchange, in which each has its own key.
func TestDeletions_AskOnlyAboutTheKeysOfEmptyQueues(t *testing.T) {
	n := startNode(t)
	n.ok("exchange", "declare", "dlx", "--type", "direct")
	for _, name := range []string{"mail", "bills", "retired"} {
		n.ok("queue", "declare", name+".dead")
		n.api(http.MethodPost, "/api/bindings/%2F/e/dlx/q/"+name+".dead", object{"routing_key": name}, nil)
	}
	n.queueWith("mail", object{"x-dead-letter-exchange": "dlx"}, "")
	n.queueWith("bills", object{"x-dead-letter-exchange": "dlx"}, "")
	n.ok("queue", "delete", "retired.dead")
	if said := n.fails("add --yes", "queue", "delete", "mail.dead").errOut; strings.Contains(said, "bills") {
		t.Errorf("it warns of a queue that keeps its route:\n%s", said)
	}
}

// RabbitMQ lacks the routes of these previews, and a user may lack the right to them.
func TestDeletions_WorkWithoutAPreview(t *testing.T) {
	n := startNode(t)
	n.as("management")
	proxy := silentProxy(n.Addr("http"))
	for _, status := range []int{http.StatusMethodNotAllowed, http.StatusNotFound, http.StatusUnauthorized} {
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/api/preview/") {
				http.Error(w, `{"error":"refused","reason":"refused"}`, status)
				return
			}
			proxy.ServeHTTP(w, r)
		}))
		t.Cleanup(front.Close)
		old := *n
		old.flags = []string{"--url", "http://management:secret@" + front.Listener.Addr().String()}
		n.withDeadLetterRoute("x\n")
		n.ok("exchange", "bind", "amq.fanout", "dead") // so that the queue does not lose its last binding
		old.ok("exchange", "unbind", "dlx", "dead")
		old.ok("exchange", "delete", "dlx")
		old.ok("queue", "delete", "dead")
	}
}
