package socket

import (
	"net"

	"golang.org/x/sys/unix"
)

// LimitUnsent keeps the kernel from queueing much more than size bytes that it cannot send yet.
func LimitUnsent(conn net.Conn, size int) {
	control(conn, func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, size)
	})
}

// PeerClosed reports whether the other end has closed or reset the connection, or TCP's keep-alive has failed, even
// if there is unread input. It does not block.
func PeerClosed(conn net.Conn) (closed bool) {
	control(conn, func(fd uintptr) {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		closed = err == nil && n > 0
	})
	return closed
}

// control calls f with the socket below conn, if there is an open one.
func control(conn net.Conn, f func(fd uintptr)) {
	raw := Raw(Plain(conn))
	if raw != nil {
		_ = raw.Control(f)
	}
}
