package disk

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Allocate uses fallocate, so that later writes cannot run out of space. On
// file systems without it, such as ext3, it writes zeros.
func (f systemFile) Allocate(size int64) error {
	for {
		err := unix.Fallocate(int(f.Fd()), 0, 0, size)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOSYS):
			return f.fill(size)
		default:
			return &os.PathError{Op: "fallocate", Path: f.Name(), Err: err}
		}
	}
}

// fill extends f with zeros to size bytes.
func (f systemFile) fill(size int64) error {
	at, err := f.Size()
	if err != nil {
		return err
	}
	for zeros := make([]byte, 1<<20); at < size; {
		n, err := f.WriteAt(zeros[:min(size-at, int64(len(zeros)))], at)
		if err != nil {
			return err
		}
		at += int64(n)
	}
	return nil
}

// KeepsPlace implements PlaceKeeper. It returns true for the file systems known to overwrite in place:
// ext2 to ext4, XFS, tmpfs, ramfs, and overlayfs, which is usually backed by one of them.
func (SystemFS) KeepsPlace(dir string) bool {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return false
	}
	keep := []int64{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.RAMFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC}
	return slices.Contains(keep, s.Type)
}

// Reload implements FS. If pages cannot be evicted because another process has them mapped, it
// replaces the file with a copy.
func (s SystemFS) Reload(name string) error {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	err = newSystemFile(f).Reload()
	if errors.Is(err, unix.EBUSY) {
		err = s.replace(newSystemFile(f))
	}
	return errors.Join(err, f.Close())
}

// Reload implements File. It fails with EBUSY if some pages cannot be evicted.
func (f systemFile) Reload() error {
	err := f.Sync()
	if err != nil { // the kernel reports an earlier write error once, to the first caller
		err = f.Sync()
	}
	if err == nil && !f.drop() {
		err = &os.PathError{Op: "fadvise", Path: f.Name(), Err: unix.EBUSY}
	}
	return err
}

// drop evicts the synced pages of f from the page cache, and reports whether that worked. fadvise is
// only a hint, so drop checks the result with cachestat. Before Linux 6.5 it cannot check and assumes
// success.
func (f systemFile) drop() bool {
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &fs); err == nil && (fs.Type == unix.TMPFS_MAGIC || fs.Type == unix.RAMFS_MAGIC) {
		return true // there is no disk that could differ from the cache
	}
	for range 10 { // a concurrent reader may hold some pages
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
		var pages unix.Cachestat_t
		if err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &pages, 0); err != nil || pages.Cache == 0 {
			return true
		}
		time.Sleep(time.Millisecond)
	}
	return false
}

// replace replaces f with a copy of itself.
func (s SystemFS) replace(f systemFile) error {
	to, err := s.Create(f.Name() + ".new")
	if err != nil {
		return err
	}
	_, err = io.Copy(to.(systemFile), f)
	if err == nil {
		err = to.Sync()
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return errors.Join(err, s.Remove(f.Name()+".new"))
	}
	return errors.Join(s.Rename(f.Name()+".new", f.Name()), s.SyncDir(filepath.Dir(f.Name())))
}

// SendTo implements Sender with sendfile.
func (f systemFile) SendTo(socket uintptr, off int64, n int) (int, error) {
	for {
		sent, err := unix.Sendfile(int(socket), int(f.Fd()), &off, n)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return 0, err
		case sent == 0 && n > 0:
			return 0, io.ErrUnexpectedEOF
		default:
			return sent, nil
		}
	}
}

// readOnce tells the kernel that data read from f will not be reused, so that reading a long backlog
// does not evict other data from the page cache. It has no effect before Linux 6.3.
func readOnce(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_NOREUSE) }

// Free returns the number of bytes available to this process on dir's disk.
func (SystemFS) Free(dir string) (uint64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return free(&s), nil
}

// Settle syncs the whole file system, which commits the current btrfs or ZFS transaction.
func (SystemFS) Settle(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(d.Fd())), d.Close())
}

// free returns the available bytes, in units of f_frsize. f_bsize is the preferred I/O size, which on
// FUSE and network shares can be hundreds of times larger.
func free(s *unix.Statfs_t) uint64 {
	if s.Frsize > 0 {
		return s.Bavail * uint64(s.Frsize)
	}
	return s.Bavail * uint64(s.Bsize)
}

// Punch frees the disk space of a byte range, which then reads as zeros.
func (f systemFile) Punch(off, n int64) error {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, n)
}

// Sync uses fdatasync, because the file's timestamps need not be durable.
func (f systemFile) Sync() error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if err == nil {
			return nil
		}
		if !errors.Is(err, unix.EINTR) {
			return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
		}
	}
}
