//go:build !linux

package cluster

import (
	"net"
	"time"
)

// add does nothing, because byte counts are available only on Linux.
func (t *Traffic) add(*net.TCPConn) {}

// unanswered returns 0, because the information is available only on Linux.
func unanswered(*net.TCPConn) time.Duration { return 0 }
