package cli_test

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"amqpd/internal/api"
)

func (n *testNode) wantClosed(closed bool, reason string) {
	n.t.Helper()
	var state api.Closure
	n.api(http.MethodGet, "/api/closed", nil, &state)
	if state.Closed != closed || state.Reason != reason {
		n.t.Fatalf("got %+v, want closed=%t with the reason %q", state, closed, reason)
	}
}

func TestStandbyClose_AsksAndIsShownUntilReopen(t *testing.T) {
	n := startNode(t, "cluster-name", "site-a")
	n.ok("queue", "declare", "q")
	n.fails("add --yes", "standby", "close")
	contains(t, n.ok("standby", "close", "--dry-run").out, "All client connections will end")
	n.as("monitoring").fails("needs the tag administrator", "standby", "close", "--yes")
	n.fails("cannot obey --vhost", "standby", "close", "--yes", "--vhost", "/")
	n.wantClosed(false, "")

	contains(t, n.as("administrator").ok("standby", "close", "--yes", "--reason", "moving").out, "closed to clients", "cluster site-a")
	contains(t, n.as("management").ok("status").out, `Closed to clients by "administrator"`, "moving", "amqpd standby reopen")
	n.fails(api.Closed, "publish", "q", "body")
	n.fails(api.Closed, "consume", "q", "--count", "1")
	contains(t, n.ok("standby", "close").errOut, "closed already")
	n.fails("add --yes", "standby", "reopen")
	contains(t, n.ok("standby", "reopen", "--dry-run").out, "moving", "a second time")
	n.wantClosed(true, "moving")

	contains(t, n.ok("standby", "reopen", "--yes").out, "open to clients", "cluster site-a")
	contains(t, n.ok("standby", "reopen").out, "open already")
	n.ok("publish", "q", "body")
}

func TestStandbyClose_WaitsUntilTheSiteAnswers(t *testing.T) {
	n := startNode(t).as("administrator")
	toNode := silentProxy(n.Addr("http"))
	var requests atomic.Int64
	returning := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) <= 3 {
			panic(http.ErrAbortHandler)
		}
		toNode.ServeHTTP(w, r)
	}))
	defer returning.Close()
	dead := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer dead.Close()
	nodes := "@" + dead.Listener.Addr().String() + "," + returning.URL

	n.flags = []string{"--url", "http://administrator:secret" + nodes}
	n.fails("add --yes", "standby", "close", "--wait")
	n.flags = []string{"--url", "http://administrator:wrong" + nodes}
	r := n.fails("refused the login", "standby", "close", "--wait", "--yes")
	contains(t, r.errOut, "Waiting for the cluster")
	n.wantClosed(false, "")

	requests.Store(0)
	n.flags = []string{"--url", "http://administrator:secret" + nodes}
	contains(t, n.ok("standby", "close", "--wait", "--yes", "--reason", "fenced").errOut, "Waiting for the cluster")
	n.wantClosed(true, "fenced")
}

// An ingress answers 404 while the site behind it is down, and a login gateway answers 401 or redirects.
func TestStandbyClose_WaitsThroughTheAnswersOfAProxy(t *testing.T) {
	n := startNode(t).as("administrator")
	toNode := silentProxy(n.Addr("http"))
	statuses := []int{http.StatusNotFound, http.StatusUnauthorized}
	var requests atomic.Int64
	ingress := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if i := int(requests.Add(1)) - 1; i < len(statuses) {
			http.Error(w, "<html>no endpoints</html>", statuses[i])
			return
		}
		toNode.ServeHTTP(w, r)
	}))
	defer ingress.Close()
	n.flags = []string{"--url", "http://administrator:secret@" + ingress.Listener.Addr().String()}
	contains(t, n.ok("standby", "close", "--wait", "--yes").errOut, `a proxy or another server has answered "404 Not Found"`)
	n.wantClosed(true, "")
}
