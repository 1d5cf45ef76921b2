// Package mixed starts clusters whose nodes run two versions, as during a rolling upgrade. Its tests are named
// TestMixedVersions, and are in the suites that have the clients for them.
package mixed

import (
	"os"
	"strconv"
	"testing"

	"amqpd/test/node"
)

// BothWays runs f on two clusters of n nodes that alternate between current and the binary in AMQPD_RELEASED. Each
// version is once that of the first node, so whatever f does between neighbours is done in both directions.
func BothWays(t *testing.T, current *node.Binary, n int, flags []string, f func(*testing.T, []*node.Node)) {
	path := os.Getenv("AMQPD_RELEASED")
	if path == "" {
		t.Skip("needs the binary of the last release in AMQPD_RELEASED")
	}
	versions := []*node.Binary{node.At(path), current}
	for first, name := range []string{"released first", "current first"} {
		t.Run(name, func(t *testing.T) {
			c := current.NewCluster(t, node.Loopback(n), flags...)
			for i := range n {
				member := c.Add(t.TempDir(), "--cluster-expect", strconv.Itoa(n))
				member.SetBinary(versions[(first+i)%2])
				member.Launch()
			}
			for _, member := range c.Nodes {
				member.AwaitReady()
			}
			f(t, c.Nodes)
		})
	}
}
