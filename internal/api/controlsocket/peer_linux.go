package controlsocket

import (
	"net"
	system "os/user"
	"strconv"
	"syscall"
)

// peerOf returns the credentials of the process at the other end.
func peerOf(c *net.UnixConn) (p Peer, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return p, err
	}
	var told *syscall.Ucred
	var failed error
	if err := raw.Control(func(fd uintptr) {
		told, failed = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	}); err != nil {
		return p, err
	}
	if failed != nil {
		return p, failed
	}
	p = Peer{UID: int(told.Uid), PID: int(told.Pid), User: "uid " + strconv.Itoa(int(told.Uid))}
	if u, err := system.LookupId(strconv.Itoa(p.UID)); err == nil {
		p.User = u.Username
	}
	return p, nil
}
