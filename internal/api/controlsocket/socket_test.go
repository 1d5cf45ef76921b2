package controlsocket

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"amqpd/internal/api/nodeclient"
)

// A data directory's path may be longer than a socket's path can be.
func TestSocket_InAnyDirectory(t *testing.T) {
	for _, name := range []string{"short", strings.Repeat("long", 50)} {
		dir := filepath.Join(t.TempDir(), name)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		l, err := Listen(dir)
		if err != nil {
			t.Fatalf("%d bytes: %v", len(dir), err)
		}
		greet(t, l, dir)
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		if left, err := os.ReadDir(dir); len(left) > 0 || err != nil {
			t.Errorf("left behind: %v, %v", left, err)
		}
	}
}

// greet connects once and checks how the listener identifies the peer.
func greet(t *testing.T, l net.Listener, dir string) {
	t.Helper()
	info, err := os.Stat(filepath.Join(dir, nodeclient.SocketName))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket's mode: %v, %v", info, err)
	}
	go func() {
		c, err := l.Accept()
		if err == nil {
			_, _ = io.WriteString(c, c.(*Conn).Peer.String())
			_ = c.Close()
		}
	}()
	c, err := nodeclient.Dial(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	want := "pid "
	if runtime.GOOS != "linux" {
		want = "unknown"
	}
	if told, err := io.ReadAll(c); !strings.HasPrefix(string(told), want) || err != nil {
		t.Errorf("the peer is %q, %v", told, err)
	}
}

// A killed process leaves its socket behind, and the next process replaces it.
func TestSocket_ReplacesWhatIsLeft(t *testing.T) {
	dir := t.TempDir()
	dead, err := Listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	_ = dead.(*listener).UnixListener.Close()
	l, err := Listen(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	greet(t, l, dir)
	// A late cleanup by the old listener must not remove the new socket.
	_ = dead.(*listener).unlink()
	greet(t, l, dir)
}
