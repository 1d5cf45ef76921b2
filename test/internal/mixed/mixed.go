// Package mixed starts clusters whose nodes run two versions, as during a rolling upgrade. Its tests are named
// TestMixedVersions, and are in the suites that have the clients for them.
package mixed

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"amqpd/internal/plumbing/rollback"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// Last is the version of the last release.
const Last = rollback.Release

// Release returns the binary of the last release from the directory AMQPD_RELEASES, which test/tools/build-last-release fills.
// Without a binary, the test is skipped.
func Release(t *testing.T) *node.Binary {
	t.Helper()
	path := filepath.Join(os.Getenv("AMQPD_RELEASES"), Last)
	if _, err := os.Stat(path); err != nil {
		t.Skipf("needs release %s, which `make test-rest` builds from the git history", Last)
	}
	return node.At(path)
}

// EmptyData returns a data directory that is not finalized. A node that starts there with hold-upgrade keeps a format
// that the last release opens.
func EmptyData(t *testing.T) string {
	t.Helper()
	data := t.TempDir()
	text := "amqpd data directory, format 2\nnode EMPTY\n"
	must.OK(t, os.WriteFile(filepath.Join(data, "FORMAT"), []byte(text), 0o600))
	return data
}

// BothWays runs f on two clusters of n nodes that alternate between current and the last release. Each
// version is once that of the first node, so whatever f does between neighbours is done in both directions.
func BothWays(t *testing.T, current *node.Binary, n int, flags []string, f func(*testing.T, []*node.Node)) {
	versions := []*node.Binary{Release(t), current}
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
