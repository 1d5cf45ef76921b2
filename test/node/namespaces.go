package node

import (
	"os/exec"
	"slices"
	"testing"
)

// Apart skips the test unless this machine can create the given namespaces and has the given programs.
// The namespaces are flags of unshare.
func Apart(t testing.TB, namespaces []string, programs ...string) {
	t.Helper()
	for _, name := range append(programs, "unshare", "bash", "ip") {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("needs %s", name)
		}
	}
	if out, err := exec.Command("unshare", append(slices.Clone(namespaces), "true")...).CombinedOutput(); err != nil {
		t.Skipf("cannot create namespaces: %v: %s", err, out)
	}
}
