package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// ReadCached implements CacheReader. RWF_NOWAIT never waits, but newer kernels let it start the read, behind the back
// of a caller that limits the load on the disk. So cachestat is asked first, where it exists.
func (f systemFile) ReadCached(p []byte, off int64) (ok bool) {
	f.control(func(fd int) {
		var found unix.Cachestat_t
		page := int64(os.Getpagesize())
		err := unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(len(p))}, &found, 0)
		if err == nil && int64(found.Cache)*page < off%page+int64(len(p)) {
			return
		}
		n, _ := unix.Preadv2(fd, [][]byte{p}, off, unix.RWF_NOWAIT)
		ok = n == len(p)
	})
	return ok
}

// ReadExactly implements CacheReader.
func (f systemFile) ReadExactly() {
	f.control(func(fd int) { _ = unix.Fadvise(fd, 0, 0, unix.FADV_RANDOM) })
}

// ReadAhead asks the kernel to prefetch a range. It is only a hint, so errors are ignored.
func (f systemFile) ReadAhead(off, n int64) {
	f.control(func(fd int) { _ = unix.Fadvise(fd, off, n, unix.FADV_WILLNEED) })
}

// control calls use with the descriptor, unless f is closed. A concurrent Close cannot free it meanwhile.
func (f systemFile) control(use func(fd int)) {
	if raw, err := f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { use(int(fd)) })
	}
}
