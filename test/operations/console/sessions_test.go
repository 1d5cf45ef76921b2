package console

import (
	"net/http"
	"testing"

	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
	"amqpd/test/internal/native"
)

// The console's node is not that of the connection.
func TestConnection_ShowsSessionsAndLinks(t *testing.T) {
	nodes := cluster(t, 2)
	n := nodes[0]
	n.queue("orders")
	p := n.asGuest()
	nc, s, _, err := native.Attach(nodes[1].Addr, frame.Terminus{Kind: frame.KindSource, Address: "/queues/orders", Filter: native.Selector("size > 3")})
	must.OK(t, err)
	defer nc.Close()
	var connections []struct {
		Name      string
		Container string `json:"container_id"`
	}
	must.Eventually(t, "the connection is listed", func() bool {
		n.api(http.MethodGet, "/connections", nil, &connections)
		return len(connections) == 1 && connections[0].Container == "test"
	})
	p.visit("connections", connections[0].Name)
	p.says("/queues/orders")
	p.says("size > 3")
	p.says("No incoming links")
	_, err = s.Attach("invoices", frame.Terminus{Kind: frame.KindTarget, Address: "/exchanges/amq.topic/paid"}, false)
	must.OK(t, err)
	p.says("/exchanges/amq.topic/paid")
}
