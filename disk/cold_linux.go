package disk

import (
	"syscall"
	"unsafe"
)

// ReadCold implements CacheReader.
//
// A goroutine in an ordinary system call keeps its processor until the runtime's monitor has seen it there twice, and
// the monitor backs off to 10 ms. Reads of a millisecond each can therefore hold all processors of a small machine for
// most of a second. This read gives its processor away first.
func (f systemFile) ReadCold(p []byte, off int64) (int, error) {
	n := 0
	f.control(func(fd int) {
		v := syscall.Iovec{Base: unsafe.SliceData(p)}
		v.SetLen(len(p))
		n = blockingRead(fd, &v, off)
	})
	rest, err := f.ReadAt(p[n:], off+int64(n)) // meets an error or the end again, and reports it
	return n + rest, err
}

// blockingRead returns the number of bytes read, which is 0 after an error. The stack must not grow in it.
//
//go:nosplit
//go:norace
func blockingRead(fd int, v *syscall.Iovec, off int64) int {
	entersyscallblock()
	n, _, errno := syscall.RawSyscall6(syscall.SYS_PREADV, uintptr(fd), uintptr(unsafe.Pointer(v)), 1, uintptr(off), uintptr(off>>32), 0)
	exitsyscall()
	if errno != 0 {
		return 0
	}
	return int(n)
}

// The runtime keeps these two for other packages: go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
