package disk

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"amqpd/test/internal/must"
)

// Root runs a node in the directory of a service's user, kills it, and repairs its data.
func TestRootLeavesFilesToTheOwner(t *testing.T) {
	const user = 4242
	home := t.TempDir()
	if err := os.Chown(home, user, user); err != nil {
		t.Skipf("this test needs root: %v", err)
	}
	data := filepath.Join(home, "lib", "data")
	n := amqpd.StartAt(t, data, small("--audit-log", filepath.Join(home, "audit.log"))...)
	n.Ask("PUT", "/api/queues/%2F/s", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
	n.Stop()
	n.Restart()
	n.Kill()
	must.OK(t, os.WriteFile(filepath.Join(data, "definitions.db"), []byte("damage"), 0))
	if out, code := amqpd.Run(t, "check", "--repair", "--data-dir", data); code != 0 {
		t.Fatalf("the repair exits with %d:\n%s", code, out)
	}
	must.OK(t, filepath.Walk(home, func(path string, info fs.FileInfo, err error) error {
		if err != nil || info.Mode()&fs.ModeSocket != 0 { // a start replaces the socket
			return err
		}
		if owner := info.Sys().(*syscall.Stat_t); owner.Uid != user || owner.Gid != user {
			t.Errorf("%s belongs to %d:%d", path, owner.Uid, owner.Gid)
		}
		return nil
	}))
}
