package cluster

import (
	"time"

	"golang.org/x/sys/unix"
)

// systemUptime reads CLOCK_BOOTTIME, which counts during suspension and cannot be set.
func systemUptime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
		panic("clock_gettime(CLOCK_BOOTTIME): " + err.Error()) // every kernel that Go supports has it
	}
	return time.Duration(now.Nano())
}
