package membership

import (
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// With pause_minority, a node serves no clients while it cannot reach a majority.
func TestPauseMinority(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3, "--cluster-partition-handling", "pause_minority").Nodes
	awaitVotes(t, nodes)
	alone, others := nodes[0], nodes[1:]
	_, err := alone.Channel().QueueDeclare("q", true, false, false, false, nil)
	must.OK(t, err)
	conn, err := alone.Dial()
	must.OK(t, err)
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	for _, n := range others {
		signal(t, n, syscall.SIGSTOP)
		t.Cleanup(func() { _ = syscall.Kill(n.Pid(), syscall.SIGCONT) })
	}
	select {
	case why := <-closed:
		if why == nil || why.Code != amqp.ConnectionForced {
			t.Errorf("the connection ends with %v", why)
		}
	case <-time.After(must.Timeout):
		t.Fatal("the node serves clients without the others")
	}
	if _, err := alone.Dial(); err == nil || !strings.Contains(err.Error(), "CONNECTION_FORCED") {
		t.Errorf("a new client got %v", err)
	}
	if status, _ := alone.Request(http.MethodGet, "/api/health/checks/virtual-hosts", ""); status != http.StatusServiceUnavailable {
		t.Errorf("a health check answers %d", status)
	}
	message := `{"properties":{},"routing_key":"q","payload":"m","payload_encoding":"string"}`
	if status, _ := alone.Request(http.MethodPost, "/api/exchanges/%2F/amq.default/publish", message); status != http.StatusServiceUnavailable {
		t.Errorf("a publish over HTTP is answered with %d", status)
	}
	for _, n := range others {
		signal(t, n, syscall.SIGCONT)
	}
	for _, n := range nodes {
		awaitService(t, n)
	}
	publish(t, alone, "q", "m")
}
