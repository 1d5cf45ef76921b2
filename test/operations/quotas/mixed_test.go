package quotas

import (
	"net/http"
	"strings"
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/node"
)

// What a node of a release without quotas would ignore is refused, by every route.
func TestMixedVersions(t *testing.T) {
	mixed.BothWays(t, "0.3.0", amqpd, 2, nil, func(t *testing.T, nodes []*node.Node) {
		n := nodes[0]
		if status, _ := n.Request(http.MethodGet, "/api/disk-use", ""); status != http.StatusOK {
			n = nodes[1]
		}
		declare(nodes[0], "%2F/q", "quorum")
		for path, body := range map[string]string{
			"vhost-limits/%2F/max-stored-bytes":  `{"value":1}`,
			"user-limits/guest/max-publish-rate": `{"value":1}`,
			"parameters/vhost-limits/%2F/limits": `{"value":{"max-publish-rate":1}}`,
			"queues/%2F/q/pause":                 "",
		} {
			status, text := n.Request(http.MethodPut, "/api/"+path, body)
			if status != http.StatusBadRequest || !strings.Contains(string(text), "upgraded") {
				t.Errorf("%s: %d %s", path, status, text)
			}
		}
	})
}
