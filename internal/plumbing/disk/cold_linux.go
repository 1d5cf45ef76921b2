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

// MayBeCold returns f such that ReadAt and SendTo wait for the disk as ReadCold does. It is for files that many clients
// may read at once.
func MayBeCold(f File) File {
	system, is := f.(systemFile)
	if !is {
		return f
	}
	return coldFile{system}
}

type coldFile struct{ systemFile }

// coldReaders limits the reads of coldFiles that wait for a disk, since each takes a thread.
var coldReaders = make(chan struct{}, 64)

// readInTurn is ReadCold within the limit of coldReaders.
func (f coldFile) readInTurn(p []byte, off int64) (int, error) {
	coldReaders <- struct{}{}
	defer func() { <-coldReaders }()
	return f.ReadCold(p, off)
}

// ReadAt implements File.
func (f coldFile) ReadAt(p []byte, off int64) (int, error) {
	if off >= 0 && f.ReadCached(p, off) { // the system takes -1 for the file's position
		return len(p), nil
	}
	return f.readInTurn(p, off)
}

// SendTo implements Sender. It takes the last byte to stand for the range, since the kernel reads that in order.
func (f coldFile) SendTo(socket uintptr, off int64, n int) (int, error) {
	last, at := make([]byte, 1), off+int64(n)-1
	if !f.ReadCached(last, at) {
		f.ReadAhead(off, int64(n))
		_, _ = f.readInTurn(last, at) // sendfile meets an error again, and reports it
	}
	return f.systemFile.SendTo(socket, off, n)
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
