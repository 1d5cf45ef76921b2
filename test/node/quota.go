package node

import (
	"net"
	"net/http"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// HoldsBurst checks that the empty virtual host "/" blocks a client in the middle of one write, and then lifts the
// quota. write must send more than 1 KB of small messages for a queue or stream.
func (n *Node) HoldsBurst(write func()) {
	n.t.Helper()
	const quota = "/api/vhost-limits/%2F/max-stored-bytes"
	n.Ask(http.MethodPut, quota, `{"value":500}`)
	write()
	must.Eventually(n.t, "the publisher is blocked", func() bool {
		return strings.Contains(string(n.Ask(http.MethodGet, "/api/connections", "")), `"state":"blocked"`)
	})
	n.Ask(http.MethodDelete, quota, "")
}

// DialTenant connects to a virtual host until the test ends. It then closes the socket, because the client's own Close
// would wait for a blocked publish.
func (n *Node) DialTenant(vhost string) *amqp.Connection {
	n.t.Helper()
	socket, err := net.Dial("tcp", n.Addr)
	must.OK(n.t, err)
	n.t.Cleanup(func() { _ = socket.Close() })
	c, err := amqp.Open(socket, amqp.Config{Vhost: vhost, SASL: []amqp.Authentication{&amqp.PlainAuth{Username: "guest", Password: "guest"}}})
	must.OK(n.t, err)
	return c
}
