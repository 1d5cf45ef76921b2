package steady

import (
	"time"

	"golang.org/x/sys/unix"
)

// suspended returns how long the machine has slept since it booted, which the monotonic clock does not count.
func suspended() time.Duration {
	var boot, monotonic unix.Timespec
	// Every kernel that Go supports has both. In this order, a pause between them does not look like sleep.
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &boot)
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &monotonic)
	return time.Duration(boot.Nano() - monotonic.Nano())
}
