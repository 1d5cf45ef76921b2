package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// readDevice implements deviceReader.
func (f systemFile) readDevice(p []byte, off int64) (n int, err error) {
	err = fs.ErrClosed
	f.control(func(fd int) { n, err = readDirect(fmt.Sprint("/proc/self/fd/", fd), p, off) }) // the file may have been renamed
	return n, err
}

// neighbourReadable implements deviceReader.
func (f systemFile) neighbourReadable() bool {
	const mostTried = 16
	dir, block := filepath.Dir(f.Name()), make([]byte, readBlock)
	entries, _ := os.ReadDir(dir) // a directory that cannot be listed proves nothing
	return slices.ContainsFunc(entries[:min(len(entries), mostTried)], func(e fs.DirEntry) bool {
		if !e.Type().IsRegular() {
			return false
		}
		n, _ := readDirect(filepath.Join(dir, e.Name()), block, 0)
		return hasData(block[:n]) && (n == readBlock || SystemFS{}.KeepsPlace(dir)) // btrfs caches small files as metadata
	})
}

// readDirect reads an aligned range of up to readBlock bytes with O_DIRECT. Where that is not supported, it relies on
// evicting the range from the page cache.
func readDirect(path string, p []byte, off int64) (int, error) {
	const largestPage = 2 << 20
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECT, 0)
	if errors.Is(err, unix.EINVAL) {
		f, err = os.Open(path)
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	aligned, err := unix.Mmap(-1, 0, readBlock, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return 0, err
	}
	defer func() { _ = unix.Munmap(aligned) }()
	// btrfs uses the cache even with O_DIRECT while the failed page is cached.
	_ = unix.Fadvise(int(f.Fd()), off-off%largestPage, largestPage, unix.FADV_DONTNEED)
	n, err := f.ReadAt(aligned[:len(p)], off)
	if n > 0 && errors.Is(err, unix.EINVAL) { // ReadAt went on at the unaligned end of the file
		err = io.EOF
	}
	return copy(p, aligned[:n]), err
}

// LostName implements NameChecker. It asks for no timestamps, because the next write would then have to update them.
func (f systemFile) LostName() bool {
	const flags = unix.AT_STATX_DONT_SYNC
	var named, own unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, f.Name(), flags, unix.STATX_INO, &named); err != nil {
		return errors.Is(err, unix.ENOENT)
	}
	if named.Ino == f.inode.Load() { // saves each commit a second system call
		return false
	}
	err := unix.Statx(int(f.Fd()), "", flags|unix.AT_EMPTY_PATH, unix.STATX_INO, &own)
	f.inode.Store(own.Ino)
	return err == nil && own.Ino != named.Ino
}
