package nodeclient

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
)

// SocketName is the file name of the control socket in the data directory.
const SocketName = "ctl.sock"

// longestPath is the maximum length of a Unix socket's path in bytes: 107 on Linux, 103 elsewhere.
const longestPath = 103

// WithSocketPath calls use with a path to the socket in dir that is short enough. If the real path is
// too long, it goes through an open descriptor of the directory on Linux, and a symbolic link elsewhere.
func WithSocketPath(dir string, use func(path string) error) error {
	path := filepath.Join(dir, SocketName)
	if len(path) <= longestPath {
		return use(path)
	}
	if runtime.GOOS != "linux" {
		return withSymlink(dir, use)
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return use("/proc/self/fd/" + strconv.Itoa(int(d.Fd())) + "/" + SocketName)
}

// withSymlink calls use with a path that leads through a link to dir, in a temporary directory that only this user can change.
func withSymlink(dir string, use func(path string) error) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	private, err := os.MkdirTemp("/tmp", "amqpd") // TMPDIR may be too long itself
	if err != nil {
		return err
	}
	defer os.Remove(private)
	link := filepath.Join(private, "data")
	if err := os.Symlink(dir, link); err != nil {
		return err
	}
	defer os.Remove(link)
	return use(filepath.Join(link, SocketName))
}

// Dial connects to the node whose data directory is dir.
func Dial(dir string) (conn net.Conn, err error) {
	err = WithSocketPath(dir, func(path string) error {
		conn, err = net.Dial("unix", path)
		return err
	})
	return conn, err
}

// OnSocket returns a client of whatever listens on the socket in dir. It does not connect yet.
func OnSocket(dir string) *Client {
	n := &Client{Dir: dir, Base: &url.URL{Scheme: "http", Host: "node"}}
	n.http.Transport = &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return Dial(dir) }}
	return n
}
