//go:build !linux

package mux

import "net"

// limitUnsent does nothing on this system.
func limitUnsent(net.Conn) {}
