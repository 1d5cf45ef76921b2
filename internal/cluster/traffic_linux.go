package cluster

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// tcpInfo returns the kernel's TCP_INFO for conn, or zeros if conn is closed.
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

// add adds conn's byte counts to t.
func (t *Traffic) add(conn *net.TCPConn) {
	info := tcpInfo(conn)
	t.Received += info.Bytes_received
	t.Sent += info.Bytes_sent - info.Bytes_retrans
}

// unanswered returns the time since the remote host last acknowledged data on conn, if there have been
// repeated retransmissions or probes. Otherwise it returns 0.
func unanswered(conn *net.TCPConn) time.Duration {
	if info := tcpInfo(conn); info.Retransmits > 1 || info.Probes > 1 {
		return time.Duration(info.Last_ack_recv) * time.Millisecond
	}
	return 0
}
