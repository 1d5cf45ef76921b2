package membership

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// A cluster is switched to generation 4 node by node. It keeps its messages, and says that its nodes
// differ until the last one has been switched.
func TestGeneration_SwitchedNodeByNode(t *testing.T) {
	t.Parallel()
	c := amqpd.StartCluster(t, 2)
	a, b := c.Nodes[0], c.Nodes[1]
	queue(t, a, "q")
	publish(t, a, "q", "1")
	check := func(n *node.Node, status int, want string) {
		t.Helper()
		must.Await(t, func() (bool, any) {
			if got, text := n.Request("GET", "/api/health/checks/rabbitmq-generation", ""); got != status || !strings.Contains(string(text), want) {
				return false, fmt.Sprintf("the check gives %d %s", got, text)
			}
			return true, nil
		})
	}
	switchOver := func(n *node.Node) {
		n.Stop()
		n.SetFlags("--rabbitmq-generation", "4")
		n.Restart()
	}
	check(a, http.StatusOK, `"generation":3`)

	switchOver(b)
	check(a, http.StatusServiceUnavailable, `"generation":3,"nodes":["amqpd@n2"]`)
	check(b, http.StatusServiceUnavailable, `"generation":4,"nodes":["amqpd@n1"]`)
	a.AwaitLog("another rabbitmq-generation")
	b.AwaitLog("another rabbitmq-generation")
	for n, want := range map[*node.Node]string{a: "3.13.7", b: "4.2.5"} {
		conn, err := n.Dial()
		must.OK(t, err)
		out, _ := amqpd.Run(t, "ctl", "--data-dir", n.Data(), "version")
		if conn.Properties["version"] != want || out != want+"\n" {
			t.Errorf("clients see %v and commands %q; want %s", conn.Properties["version"], out, want)
		}
		must.OK(t, conn.Close())
	}
	own, _ := amqpd.Run(t, "version")
	must.Await(t, func() (bool, any) {
		out, _ := amqpd.Run(t, "ctl", "--data-dir", a.Data(), "cluster_status")
		if !strings.Contains(out, "amqpd@n1: RabbitMQ 3.13.7") || !strings.Contains(out, "amqpd@n2: RabbitMQ 4.2.5") ||
			strings.Count(out, "(amqpd "+strings.Fields(own)[1]+")") != 2 {
			return false, out
		}
		return true, nil
	})

	switchOver(a)
	check(a, http.StatusOK, `"generation":4`)
	check(b, http.StatusOK, `"generation":4`)
	b.AwaitLog("all nodes have the same rabbitmq-generation")
	expect(t, b, "q", "1")
}
