//go:build !race

package socket

import (
	"encoding/binary"
	"net"
	"slices"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// QuietUDP returns conn with quiet calls, or unchanged if it is not a UDP socket. Like TCP, it is for members of a cluster.
func QuietUDP(conn net.PacketConn) net.PacketConn {
	c, ok := conn.(*net.UDPConn)
	if !ok {
		return conn
	}
	return &udp{UDPConn: c, raw: Raw(c)}
}

type udp struct {
	*net.UDPConn
	raw syscall.RawConn
}

// ReadFrom implements net.PacketConn.
func (c *udp) ReadFrom(p []byte) (int, net.Addr, error) {
	var from sockaddr
	var n uintptr
	var errno syscall.Errno
	err := c.raw.Read(func(fd uintptr) bool {
		size := uint32(len(from))
		n, _, errno = syscall.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0,
			uintptr(unsafe.Pointer(&from)), uintptr(unsafe.Pointer(&size)))
		return errno != syscall.EAGAIN
	})
	if err != nil || errno != 0 {
		return c.UDPConn.ReadFrom(p) // which reports a lasting error
	}
	return int(n), from.decode(), nil
}

// WriteTo implements net.PacketConn. It leaves zones, full buffers and errors to package net.
func (c *udp) WriteTo(p []byte, to net.Addr) (int, error) {
	address, ok := to.(*net.UDPAddr)
	if ok && address.Zone == "" && c.send(p, encodeSockaddr(address)) {
		return len(p), nil
	}
	return c.UDPConn.WriteTo(p, to)
}

func (c *udp) send(p []byte, to sockaddr) bool {
	var errno syscall.Errno
	err := c.raw.Write(func(fd uintptr) bool {
		_, _, errno = syscall.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), 0,
			uintptr(unsafe.Pointer(&to)), uintptr(len(to)))
		return true
	})
	return err == nil && errno == 0
}

// sockaddr holds the kernel's sockaddr_in or sockaddr_in6. Both start with the address family.
type sockaddr [unix.SizeofSockaddrInet6]byte

// The offsets of the other fields.
const (
	portAt = unsafe.Offsetof(unix.RawSockaddrInet4{}.Port)
	ip4At  = unsafe.Offsetof(unix.RawSockaddrInet4{}.Addr)
	ip6At  = unsafe.Offsetof(unix.RawSockaddrInet6{}.Addr)
	zoneAt = unsafe.Offsetof(unix.RawSockaddrInet6{}.Scope_id)
)

// encodeSockaddr needs no IPv4-mapped form, because a dual-stack UDP socket accepts both families.
func encodeSockaddr(a *net.UDPAddr) (s sockaddr) {
	binary.BigEndian.PutUint16(s[portAt:], uint16(a.Port))
	if a.IP.To4() != nil {
		binary.NativeEndian.PutUint16(s[:], unix.AF_INET)
		copy(s[ip4At:], a.IP.To4())
	} else {
		binary.NativeEndian.PutUint16(s[:], unix.AF_INET6)
		copy(s[ip6At:], a.IP)
	}
	return s
}

func (s *sockaddr) decode() *net.UDPAddr {
	a := &net.UDPAddr{Port: int(binary.BigEndian.Uint16(s[portAt:]))}
	if binary.NativeEndian.Uint16(s[:]) == unix.AF_INET {
		a.IP = slices.Clone(s[ip4At:][:net.IPv4len])
		return a
	}
	a.IP = slices.Clone(s[ip6At:][:net.IPv6len])
	zone := binary.NativeEndian.Uint32(s[zoneAt:])
	if zone != 0 {
		a.Zone = strconv.Itoa(int(zone))
	}
	return a
}
