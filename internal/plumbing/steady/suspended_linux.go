package steady

import (
	"os"
	"strings"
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

// bootID is empty if it cannot be read. Each start then counts as a new boot.
var bootID, _ = os.ReadFile("/proc/sys/kernel/random/boot_id")

// boot returns the ID of the machine's boot, and the time since.
func boot() (id string, uptime time.Duration) {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now)
	return strings.TrimSpace(string(bootID)), time.Duration(now.Nano())
}
