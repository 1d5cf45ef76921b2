package memory

import "golang.org/x/sys/unix"

// physical returns the memory of the machine in bytes, or 0 if it is unknown.
func physical() uint64 {
	n, _ := unix.SysctlUint64("hw.memsize")
	return n
}
