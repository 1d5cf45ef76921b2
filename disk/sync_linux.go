package disk

import (
	"sync/atomic"
	"syscall"
	"time"
)

// longSync is the duration from which a sync should not keep its processor.
const longSync = time.Millisecond

// syncs describes the syncs of the whole process.
var syncs struct {
	running atomic.Int32
	long    atomic.Bool // the last one that ended
}

// fdatasync is the system call. A short sync keeps its processor, so that the confirms behind it need not wait for one.
// A sync that is likely to be long, or that runs beside another, gives it away first, for the same reason as ReadCold.
func fdatasync(fd int) (err error) {
	began, running := time.Now(), syncs.running.Add(1)
	if running > 1 || syncs.long.Load() {
		err = errorOf(blockingSync(fd))
	} else {
		err = syscall.Fdatasync(fd)
	}
	syncs.long.Store(time.Since(began) >= longSync)
	syncs.running.Add(-1)
	return err
}

func errorOf(errno syscall.Errno) error {
	if errno == 0 {
		return nil
	}
	return errno
}

// blockingSync is fdatasync without a processor. The stack must not grow in it.
//
//go:nosplit
//go:norace
func blockingSync(fd int) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(syscall.SYS_FDATASYNC, uintptr(fd), 0, 0, 0, 0, 0)
	exitsyscall()
	return errno
}
