package cli_test

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

// behindFailingProxy returns the node as an administrator reaches it through a proxy. For the requests that fails chooses, the
// proxy answers 502 in place of the node's answer.
func (n *testNode) behindFailingProxy(fails func(*http.Request) bool) *testNode {
	node := silentProxy(n.Addr("http"))
	node.ModifyResponse = func(r *http.Response) error {
		if fails(r.Request) {
			return io.ErrUnexpectedEOF
		}
		return nil
	}
	node.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	return n.through(node)
}

func TestMove_OutlastsAnErrorOfAProxy(t *testing.T) {
	n := startNode(t)
	n.queueWith("from", object{}, "1\n2\n")
	n.queueWith("to", object{}, "")
	var looks atomic.Int32
	remote := n.behindFailingProxy(func(r *http.Request) bool {
		return strings.HasPrefix(r.URL.Path, "/api/transfers/") && looks.Add(1) == 1
	})
	contains(t, remote.ok("queue", "move", "from", "to").out, "Moved 2 messages")
}

func TestMove_SaysThatAnUnansweredTransferMayHaveStarted(t *testing.T) {
	n := startNode(t)
	n.queueWith("from", object{}, "1\n2\n")
	n.queueWith("to", object{}, "")
	remote := n.behindFailingProxy(func(r *http.Request) bool { return r.URL.Path == "/api/queues///from/transfers" })
	remote.fails("The transfer may have started", "queue", "move", "from", "to", "--count", "1")
}
