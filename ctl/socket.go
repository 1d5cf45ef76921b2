package ctl

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
)

// socketName is the socket's in the data directory.
const socketName = "ctl.sock"

// longestPath is what the path of a Unix socket may have, bytes: 107 on Linux, 103 elsewhere.
const longestPath = 103

// reach gives use a path of the socket in dir that is short enough. One that is too long is
// replaced by a way through an open descriptor of the directory, which Linux offers.
func reach(dir string, use func(path string) error) error {
	path := filepath.Join(dir, socketName)
	if len(path) <= longestPath {
		return use(path)
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	return use("/proc/self/fd/" + strconv.Itoa(int(d.Fd())) + "/" + socketName)
}

// Dial connects to the node whose data are in dir.
func Dial(dir string) (conn net.Conn, err error) {
	err = reach(dir, func(path string) error {
		conn, err = net.Dial("unix", path)
		return err
	})
	return conn, err
}

// Peer is a program that has connected to the socket, and whose it is.
type Peer struct {
	UID  int // -1: the system does not tell
	PID  int // 0: the system does not tell
	User string
}

// Conn is a connection of somebody who may do everything.
type Conn struct {
	net.Conn
	Peer Peer
}

// listener accepts those who run the node, and nobody else.
type listener struct {
	*net.UnixListener
	path string
	own  fs.FileInfo // the socket, so that another one is left alone
}

// Listen opens the socket in dir. The caller has the directory for itself: a socket that is
// there was left by a process that has died.
func Listen(dir string) (net.Listener, error) {
	path := filepath.Join(dir, socketName)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var l *net.UnixListener
	err := reach(dir, func(short string) (err error) {
		l, err = net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
		return err
	})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // the short name may mean something else by then
	err = os.Chmod(path, 0o600)
	own, failed := os.Stat(path)
	if err = errors.Join(err, failed); err != nil {
		return nil, errors.Join(err, l.Close(), os.Remove(path))
	}
	return &listener{l, path, own}, nil
}

// Accept is net.Listener.Accept. It hangs up on users other than root and the one that runs
// the node: the socket's mode keeps them out already, but for a moment after it was made.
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

// Close is net.Listener.Close.
func (l *listener) Close() error {
	if err := l.UnixListener.Close(); err != nil {
		return err
	}
	return l.forget()
}

// forget removes the socket, unless another process has put its own there: one may have the
// directory while the broker of this one is stopped.
func (l *listener) forget() error {
	if now, err := os.Stat(l.path); err != nil || !os.SameFile(now, l.own) || !now.ModTime().Equal(l.own.ModTime()) {
		return nil
	}
	return os.Remove(l.path)
}

// String names a peer for logs.
func (p Peer) String() string {
	if p.PID == 0 {
		return "unknown"
	}
	return fmt.Sprintf("pid %d", p.PID)
}
