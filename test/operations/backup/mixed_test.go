package backup

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/mixed"
	"amqpd/test/node"
)

// A node backs up and restores what a node of another version holds.
func TestMixedVersions(t *testing.T) {
	mixed.BothWays(t, amqpd, 2, nil, func(t *testing.T, nodes []*node.Node) {
		const count = 100
		home, other, file := nodes[0], nodes[1], filepath.Join(t.TempDir(), "backup")
		fill(t, home, "classic", nil, count, 1000)
		fill(t, home, "quorum", amqp.Table{"x-queue-type": "quorum"}, count, 1000)
		fill(t, home, "stream", amqp.Table{"x-queue-type": "stream", "x-initial-cluster-size": 1}, count, 1000)
		home.Retain("/", map[string]string{"door": "open"})
		answers(t, other, http.MethodGet, "%2F/door", http.StatusOK, `"payload":"open"`)
		run(t, other, 0, args("backup", file), "301 messages")

		fill(t, home, "classic", nil, 1, 10)
		home.Ask(http.MethodDelete, "/api/queues/%2F/quorum/contents", "")
		home.Retain("/", map[string]string{"door": "shut"})
		// A node of the last release would let clients into a half-restored virtual host, so only that release's command restores.
		run(t, other, 69, args("restore", "--replace", "--yes", file), "use the amqpd binary of the oldest node", "Nothing was changed")
		out, code := mixed.Release(t).Run(t, "restore", "--replace", "--yes", file, "--data-dir", other.Data())
		if code != 0 || !strings.Contains(out, "301 messages") {
			t.Fatalf("exit code %d\n%s", code, out)
		}
		for _, n := range nodes {
			if classic, quorum := ready(t, n, "classic"), ready(t, n, "quorum"); classic != count || quorum != count {
				t.Errorf("the queues have %d and %d messages", classic, quorum)
			}
			expectStream(t, n, "stream", count, count)
			answers(t, n, http.MethodGet, "%2F/door", http.StatusOK, `"payload":"open"`)
		}
	})
}
