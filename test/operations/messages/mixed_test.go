package messages

import (
	"net/http"
	"strings"
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func TestMixedVersions(t *testing.T) {
	t.Parallel()
	n := mixed.Release(t, mixed.Last).Start(t)
	declare(n, "q")
	succeed(t, "publish", "q", "x", "--url", "http://guest:guest@"+n.HTTP)
	must.Equal(t, succeed(t, "consume", "q", "--count", "1", "--url", "amqp://guest:guest@"+n.Addr), "x\n")
}

// Release 0.7.0 has no tunnel. The commands say so, and work with a URL.
func TestNodeWithoutTunnel(t *testing.T) {
	t.Parallel()
	n := mixed.Release(t, "0.7.0").Start(t)
	declare(n, "q")
	c := newCommand(t, "publish", "q", "x", "--data-dir", n.Data())
	must.OK(t, c.Start())
	c.expectFailure("is older than 0.8.0")
	succeed(t, "publish", "q", "x", "--url", "http://guest:guest@"+n.HTTP)
	must.Equal(t, succeed(t, "consume", "q", "--count", "1", "--url", "amqp://guest:guest@"+n.Addr), "x\n")
}

// Release 0.8.0 does not know the conditions on deaths, selectors, counts or deletion by conditions. Whichever node of a mixed
// cluster is asked, a queue that such a node leads keeps all its messages.
func TestConditions_AnOldLeaderRefuses(t *testing.T) {
	t.Parallel()
	const last = "0.8.0"
	mixed.BothWays(t, last, amqpd, 2, nil, func(t *testing.T, nodes []*node.Node) {
		old := nodes[0]
		if strings.HasSuffix(t.Name(), "current_first") {
			old = nodes[1]
		}
		declare(old, "q")
		declare(old, "other")
		succeed(t, "publish", "q", "x", "--url", "http://guest:guest@"+old.HTTP)
		for _, n := range nodes {
			for line, refusal := range map[string]string{
				"move q other --reason expired --yes": "before 0.9.0",
				"redrive q --source other --yes":      "before 0.9.0",
				"discard q --contains x --yes":        "before 0.9.0",
				"peek q --selector a=1":               "Unknown parameter",
				"count q":                             "0.9.0 or later",
			} {
				c := newCommand(t, strings.Fields("queue "+line+" --url http://guest:guest@"+n.HTTP)...)
				must.OK(t, c.Start())
				c.expectFailure(refusal)
			}
			for _, body := range []string{
				`{"action":"delete","filter":{}}`,
				`{"action":"move","destination":{"queue":"other"},"last_position":1}`,
				`{"action":"move","destination":{"queue":"other"},"filter":{"position":[1]}}`,
				`{"action":"move","destination":{"queue":"other"},"filter":{"death_reason":"expired"}}`,
			} {
				status, _ := n.Request(http.MethodPost, "/api/queues/%2F/q/transfers", body)
				must.Equal(t, status, http.StatusBadRequest)
			}
		}
		old.Shows("/api/queues/%2F/q/browse", `"total":1\b`)
	})
}
