package cluster

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// tcpInfo is what the system knows of conn; zeros if it is closed.
func tcpInfo(conn *net.TCPConn) (info unix.TCPInfo) {
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				info = *got
			}
		})
	}
	return info
}

// add adds what went over conn.
func (t *Traffic) add(conn *net.TCPConn) {
	info := tcpInfo(conn)
	t.Received += info.Bytes_received
	t.Sent += info.Bytes_sent - info.Bytes_retrans
}

// unanswered is for how long the other host has acknowledged nothing on conn, although it was asked again
// and again; 0 if it was not.
func unanswered(conn *net.TCPConn) time.Duration {
	if info := tcpInfo(conn); info.Retransmits > 1 || info.Probes > 1 {
		return time.Duration(info.Last_ack_recv) * time.Millisecond
	}
	return 0
}
