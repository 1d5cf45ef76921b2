//go:build !linux

package cluster

import (
	"net"
	"time"
)

// add does nothing: the system does not count.
func (t *Traffic) add(*net.TCPConn) {}

// unanswered is 0: the system does not tell.
func unanswered(*net.TCPConn) time.Duration { return 0 }
