//go:build !amd64 && !arm64

package sysmon

import "time"

// setSlack does nothing, because this architecture has no signal handler for it.
func setSlack(int, time.Duration) {}
