//go:build !linux || race

package socket

import "net"

// QuietUDP returns conn unchanged.
func QuietUDP(conn net.PacketConn) net.PacketConn { return conn }
