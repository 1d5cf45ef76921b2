package controlsocket

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"amqpd/internal/api/nodeclient"
)

// Peer identifies the process at the other end of the socket, and its user.
type Peer struct {
	UID  int // -1 if unknown
	PID  int // 0 if unknown
	User string
}

// Conn is a connection from a fully privileged local user.
type Conn struct {
	net.Conn
	Peer Peer
}

// listener accepts only root and the user who runs the node.
type listener struct {
	*net.UnixListener
	path string
	own  fs.FileInfo // identifies this socket, so that another process's is not removed
}

// Listen opens the socket in dir. The caller must own the directory exclusively, so an existing socket
// is stale and is replaced.
func Listen(dir string) (net.Listener, error) {
	path := filepath.Join(dir, nodeclient.SocketName)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var l *net.UnixListener
	err := nodeclient.WithSocketPath(dir, func(short string) (err error) {
		l, err = net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
		return err
	})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // the short path may point elsewhere by then
	err = os.Chmod(path, 0o600)
	own, failed := os.Stat(path)
	if err = errors.Join(err, failed); err != nil {
		return nil, errors.Join(err, l.Close(), os.Remove(path))
	}
	return &listener{l, path, own}, nil
}

// Accept implements net.Listener. It disconnects users other than root and the node's own. The
// socket's mode excludes them too, except for a moment after its creation.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			return nil, err
		}
		p, err := peerOf(c)
		if err == nil && (p.UID <= 0 || p.UID == os.Geteuid()) {
			return &Conn{c, p}, nil
		}
		_ = c.Close()
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	if err := l.UnixListener.Close(); err != nil {
		return err
	}
	return l.unlink()
}

// unlink removes the socket, unless another process has replaced it. Another process may take over the
// directory while this one's broker is stopped.
func (l *listener) unlink() error {
	if now, err := os.Stat(l.path); err != nil || !os.SameFile(now, l.own) || !now.ModTime().Equal(l.own.ModTime()) {
		return nil
	}
	return os.Remove(l.path)
}

// String describes a peer for logs.
func (p Peer) String() string {
	if p.PID == 0 {
		return "unknown"
	}
	return fmt.Sprintf("pid %d", p.PID)
}
