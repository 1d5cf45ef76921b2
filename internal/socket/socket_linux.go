package socket

import (
	"net"

	"golang.org/x/sys/unix"
)

// LimitUnsent keeps the kernel from queueing much more than size bytes that it cannot send yet.
func LimitUnsent(conn net.Conn, size int) {
	if encrypted, ok := conn.(Encrypted); ok {
		conn = encrypted.NetConn()
	}
	if raw := Raw(conn); raw != nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, size)
		})
	}
}
