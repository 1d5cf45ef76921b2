package upgrade

import (
	"net/http"
	"testing"

	"amqpd/test/internal/mixed"
	"amqpd/test/node"
)

// One node of a cluster is upgraded, goes back, and is upgraded again. Each release reads the trail that the other has written.
func TestTimelineDuringAHeldUpgrade(t *testing.T) {
	t.Parallel()
	last := mixed.Release(t)
	cluster := last.StartCluster(t, 3, holdUpgrade)
	n := cluster.Nodes[0]
	change := func(policy string) {
		n.Ask(http.MethodPut, "/api/policies/%2F/"+policy, `{"pattern":"^q","definition":{"max-length":5}}`)
	}
	switchTo := func(binary *node.Binary) {
		n.Stop()
		n.SetBinary(binary)
		n.Restart()
	}
	change("first")
	switchTo(amqpd)
	change("second")
	n.Shows("/api/timeline", "policy “second”.*node.start.*policy “first”", `"missing_nodes":\[\]`)

	switchTo(last)
	change("third")
	n.Shows("/api/audit?action=policy", `"problem":null`, "third.*second.*first")

	switchTo(amqpd)
	n.Shows("/api/timeline?kind=policy,node.start,node.stop,node.crash",
		`“third” to \{\\"max-length\\":5\}.*node.stop.*“second”.*node.start.*“first”`, `^\{"events":\[\{[^{}]*node.start`)
	n.Shows("/api/timeline?kind=node.crash", `"events":\[\]`)
}
