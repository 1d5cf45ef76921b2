package shovel

import (
	"fmt"
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/node"
)

// A shovel that runs on a node of one version is shown, restarted, taken over and deleted by one of another.
func TestMixedVersions(t *testing.T) {
	mixed.BothWays(t, binary, 2, nil, func(t *testing.T, nodes []*node.Node) {
		home, other := site{nodes[0], t}, site{nodes[1], t}
		home.queue("s.in", nil) // a shovel runs on the node of its source
		other.queue("s.out", nil)
		other.shovel("s", nil)
		movesTen := func(on string) {
			t.Helper()
			shows := func(forwarded int) {
				for _, s := range []site{other, home} {
					s.awaitStatus("s", fmt.Sprint("has moved ", forwarded, " on ", on), func(st shovelStatus) bool {
						return st.State == "running" && st.Node == on && st.Forwarded == forwarded
					})
				}
			}
			shows(0) // each run counts anew
			other.send("", "s.in", 0, 10)
			other.expect("s.out", 0, 10)
			shows(10)
		}
		movesTen("amqpd@n1")
		other.Ask("DELETE", "/api/shovels/vhost/%2F/s/restart", "")
		movesTen("amqpd@n1")
		other.Ask("POST", "/api/nodes/amqpd@n1/actions", `{"action":"drain"}`)
		movesTen("amqpd@n2")
		home.Ask("DELETE", "/api/parameters/shovel/%2F/s", "")
		other.awaitGone("s")
	})
}
