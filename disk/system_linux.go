package disk

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Allocate uses fallocate, so that later writes change no metadata and cannot run out of
// space. Where the file system has none, as ext3, zeros are written.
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

// fill writes zeros behind the end of f until it is size bytes long.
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

// KeepsPlace implements PlaceKeeper for the file systems that are known to: ext2 to ext4, XFS,
// those in memory, and an overlay, which mostly lies on one of them.
func (SystemFS) KeepsPlace(dir string) bool {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return false
	}
	keep := []int64{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.RAMFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC}
	return slices.Contains(keep, s.Type)
}

// Reload gets rid of pages that the system keeps, since somebody has them mapped, together with
// the file: a copy takes its place.
func (s SystemFS) Reload(name string) error {
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	err = systemFile{f}.Reload()
	if errors.Is(err, unix.EBUSY) {
		err = s.replace(systemFile{f})
	}
	return errors.Join(err, f.Close())
}

// Reload fails with EBUSY if the system keeps pages.
func (f systemFile) Reload() error {
	err := f.Sync()
	if err != nil { // an earlier write failed, which the first who asks is told, once
		err = f.Sync()
	}
	if err == nil && !f.drop() {
		err = &os.PathError{Op: "fadvise", Path: f.Name(), Err: unix.EBUSY}
	}
	return err
}

// drop has the system forget the pages of f, which are synced, and reports whether it has. That
// is advice, so it is asked afterwards; before Linux 6.5 it cannot be.
func (f systemFile) drop() bool {
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &fs); err == nil && (fs.Type == unix.TMPFS_MAGIC || fs.Type == unix.RAMFS_MAGIC) {
		return true // there is no disk that could have something else
	}
	for range 10 { // who reads it at the moment has hold of some
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
		var pages unix.Cachestat_t
		if err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{}, &pages, 0); err != nil || pages.Cache == 0 {
			return true
		}
		time.Sleep(time.Millisecond)
	}
	return false
}

// replace puts a copy of f in its place.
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

// readSectors implements sectorReader with O_DIRECT. It tries the whole block first: the cache may have
// refused that for a neighbour, and some file systems read nothing smaller.
func (f systemFile) readSectors(p []byte, off int64) (some bool) {
	const sector, largestPage = 512, 2 << 20
	direct, err := os.OpenFile(fmt.Sprint("/proc/self/fd/", f.Fd()), os.O_RDONLY|unix.O_DIRECT, 0) // it may have another name by now
	if err != nil {
		return false
	}
	defer direct.Close()
	aligned, err := unix.Mmap(-1, 0, readBlock, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Munmap(aligned) }()
	// btrfs goes through the cache after all, as long as that has the page which failed.
	_ = unix.Fadvise(int(f.Fd()), off-off%largestPage, largestPage, unix.FADV_DONTNEED)
	for _, size := range []int64{readBlock, sector} {
		for at := off - off%size; at < off+int64(len(p)); at += size {
			from := max(at, off)
			if n, err := direct.ReadAt(aligned[:size], at); int64(n) > from-at {
				copy(p[from-off:], aligned[from-at:n])
				if some = true; size == readBlock && err == nil {
					return true
				}
			}
		}
	}
	return some
}

// ReadAhead has the system read bytes that are going to be read soon. It is advice, so
// what comes of it does not matter.
func (f systemFile) ReadAhead(off, n int64) {
	_ = unix.Fadvise(int(f.Fd()), off, n, unix.FADV_WILLNEED)
}

// readOnce tells the system that nobody comes back for what is read of f: a long backlog
// that goes through its cache does not push out what others have there. Before Linux 6.3
// it does nothing.
func readOnce(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_NOREUSE) }

// Free returns how many bytes of dir's disk we may still take.
func (SystemFS) Free(dir string) (uint64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return free(&s), nil
}

// Settle syncs the whole file system, which ends a transaction of btrfs or ZFS.
func (SystemFS) Settle(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(d.Fd())), d.Close())
}

// free counts in f_frsize. f_bsize is how much to write at once, which on FUSE and on shares may be
// hundreds of times as much.
func free(s *unix.Statfs_t) uint64 {
	if s.Frsize > 0 {
		return s.Bavail * uint64(s.Frsize)
	}
	return s.Bavail * uint64(s.Bsize)
}

// Punch gives the disk space of bytes back; they read as zeros then.
func (f systemFile) Punch(off, n int64) error {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, off, n)
}

// Sync is fdatasync: the times of a log file are nobody's business.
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
