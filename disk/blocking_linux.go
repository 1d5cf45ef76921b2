package disk

import (
	"syscall"
	"time"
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

// slowSync is the duration from which a sync gains by giving its processor away. The monitor then sleeps, where it would
// poll every 20 µs, but it has to be woken again afterwards.
const slowSync = 700 * time.Microsecond

// fdatasync makes one attempt. It expects to take as long as the one before.
func (f systemFile) fdatasync() error {
	began := time.Now()
	defer func() { f.slow.Store(time.Since(began) >= slowSync) }()
	if !f.slow.Load() {
		return syscall.Fdatasync(int(f.Fd()))
	}
	errno := blockingSync(f.Fd())
	if errno != 0 {
		return errno
	}
	return nil
}

// blockingSync is like blockingRead.
//
//go:nosplit
//go:norace
func blockingSync(fd uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(syscall.SYS_FDATASYNC, fd, 0, 0, 0, 0, 0)
	exitsyscall()
	return errno
}

// The runtime keeps these two for other packages: go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
