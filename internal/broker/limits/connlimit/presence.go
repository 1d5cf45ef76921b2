package connlimit

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"

	"amqpd/internal/plumbing/socket"
)

// Presence returns the auth.Request.Present of a connection. A client that has closed its socket still counts if it has
// sent something behind its login, because that may be a message. pipelined says that such input has been read already, and
// ending that the node has ended the connection.
func Presence(nc net.Conn, pipelined bool, ending *atomic.Bool) func() bool {
	return func() bool { return !ending.Load() && (pipelined || !socket.PeerClosed(nc) || hasUnread(nc)) }
}

// hasUnread reports whether a connection may have input, and consumes none. Its peer must have closed it, so that nothing blocks.
func hasUnread(nc net.Conn) bool {
	if encrypted, is := nc.(*socket.TLS); is { // the bytes in its socket may be only the closing alert
		err := encrypted.Await(1)
		return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
	}
	raw := socket.Raw(nc)
	if raw == nil {
		return true
	}
	n := 0
	_ = raw.Control(func(fd uintptr) { n, _, _ = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK) }) // an error means no input
	return n > 0
}
