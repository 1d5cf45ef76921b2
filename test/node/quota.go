package node

import (
	"net/http"
	"strings"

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
