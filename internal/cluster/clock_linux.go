package cluster

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// systemUptime reads CLOCK_BOOTTIME, which counts during suspension and cannot be set. Most requests check the lease, so the
// call is a quiet one, as package socket explains.
func systemUptime() time.Duration {
	var now unix.Timespec
	_, _, err := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&now)), 0)
	if err != 0 {
		panic("clock_gettime(CLOCK_BOOTTIME): " + err.Error()) // every kernel that Go supports has it
	}
	return time.Duration(now.Nano())
}
