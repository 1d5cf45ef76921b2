//go:build !race

package socket

import (
	"syscall"
	"unsafe"
)

func readQuietly(fd int, p []byte) (int, error) { return callQuietly(syscall.SYS_READ, fd, p) }

func writeQuietly(fd int, p []byte) (int, error) { return callQuietly(syscall.SYS_WRITE, fd, p) }

func callQuietly(call uintptr, fd int, p []byte) (int, error) {
	n, _, errno := syscall.RawSyscall(call, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
	if errno != 0 {
		return -1, errno
	}
	return int(n), nil
}
