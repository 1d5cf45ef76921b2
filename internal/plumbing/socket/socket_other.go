//go:build !linux

package socket

import "net"

// LimitUnsent does nothing on this system.
func LimitUnsent(net.Conn, int) {}

// PeerClosed cannot tell on this system.
func PeerClosed(net.Conn) bool { return false }
