package system

import (
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"amqpd/test/internal/must"
)

// NeedsProc skips a test that measures processes, unless the system has /proc.
func NeedsProc(t testing.TB) {
	t.Helper()
	if !HasProc {
		t.Skip("measures processes through Linux's /proc")
	}
}

// HasLoopbackRange reports whether 127.0.0.2 and the following addresses are local. On macOS only 127.0.0.1 is.
var HasLoopbackRange = sync.OnceValue(func() bool {
	l, err := net.Listen("tcp", "127.0.0.2:0")
	return err == nil && l.Close() == nil
})

// NeedsLoopbackRange skips a test whose nodes must have the same port on different addresses, unless they can.
func NeedsLoopbackRange(t testing.TB) {
	t.Helper()
	if !HasLoopbackRange() {
		t.Skip("needs the loopback address 127.0.0.2")
	}
}

// SocketPath returns a path for a Unix socket. One in t.TempDir can be over the limit of about 100 bytes.
func SocketPath(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "amqpd-test") //nolint:usetesting // the path must be short
	must.OK(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return filepath.Join(dir, "socket")
}
