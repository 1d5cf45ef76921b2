//go:build !linux

package disk

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

// MayBeCold returns f, because only Linux can tell whether a read needs the disk.
func MayBeCold(f File) File { return f }

// Free returns the number of bytes available to this process on dir's disk.
func (SystemFS) Free(dir string) (uint64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return uint64(s.Bavail) * uint64(s.Bsize), nil
}

func readOnce(*os.File) {}

// Reload implements FS.
func (s SystemFS) Reload(name string) error {
	f, err := s.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Reload(), f.Close())
}

// Reload only syncs, because there is no portable way to evict pages.
func (f systemFile) Reload() error { return f.Sync() }

// Allocate only sets the length, because there is no portable way to reserve space.
func (f systemFile) Allocate(size int64) error { return f.Truncate(size) }

// LostName implements NameChecker.
func (f systemFile) LostName() bool {
	named, err := os.Stat(f.Name())
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	own, err := f.Stat()
	return err == nil && !os.SameFile(named, own)
}
