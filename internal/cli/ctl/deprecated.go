package ctl

import (
	"net"

	"amqpd/internal/api/controlsocket"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/spelling"
	"amqpd/internal/rabbitmq/plugins"
)

// Earlier releases exported these names from this package. Their code now lives under internal, and amqpd does not use them.

// Identity is what a node reports on its socket, whether or not its broker is running.
type Identity nodeclient.Identity

// Peer identifies the process at the other end of the socket, and its user.
type Peer controlsocket.Peer

// String describes a peer for logs.
func (p Peer) String() string { return controlsocket.Peer(p).String() }

// Conn is a connection from a fully privileged local user.
type Conn struct {
	net.Conn
	Peer Peer
}

// Paths of the control server. IdentityPath returns the node's Identity, and orders are posted below
// OrderPath. SettingsPath lists the settings, even while the broker is stopped.
const (
	SettingsPath = controlsocket.SettingsPath
	IdentityPath = nodeclient.IdentityPath
	OrderPath    = controlsocket.OrderPath
)

// The orders that a node's process accepts on its socket.
const (
	Stop        = controlsocket.Stop
	StopApp     = controlsocket.StopApp
	StartApp    = controlsocket.StartApp
	Reset       = controlsocket.Reset
	ForceReset  = controlsocket.ForceReset
	JoinCluster = controlsocket.JoinCluster
)

// Orders lists all orders.
var Orders = controlsocket.Orders

// Dial connects to the node whose data directory is dir.
func Dial(dir string) (net.Conn, error) { return nodeclient.Dial(dir) }

// Listen opens the socket in dir. The caller must own the directory exclusively.
func Listen(dir string) (net.Listener, error) {
	l, err := controlsocket.Listen(dir)
	if err != nil {
		return nil, err
	}
	return listener{l}, nil
}

// listener gives its connections the type Conn.
type listener struct{ net.Listener }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if local, is := conn.(*controlsocket.Conn); is {
		return &Conn{local.Conn, Peer(local.Peer)}, nil
	}
	return conn, err
}

// Lacks reports whether amqpd lacks a plugin and, if so, describes the consequence.
func Lacks(plugin string) (means string, lacks bool) { return plugins.Lacks(plugin) }

// Nearest returns the first candidate with the smallest edit distance from word. There must be at least one candidate.
func Nearest(word string, candidates []string) string { return spelling.Nearest(word, candidates) }

// Similar returns a candidate that word may be a slip for.
func Similar(word string, candidates []string) (near string, found bool) {
	return spelling.Similar(word, candidates)
}

// Edits returns the Levenshtein distance between a and b, in bytes.
func Edits(a, b string) int { return spelling.Edits(a, b) }
