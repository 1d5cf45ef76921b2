//go:build !linux

package disk

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Free returns how many bytes of dir's disk we may still take.
func (SystemFS) Free(dir string) (uint64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return uint64(s.Bavail) * uint64(s.Bsize), nil
}

func readOnce(*os.File) {}

// Reload is FS.Reload.
func (s SystemFS) Reload(name string) error {
	f, err := s.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Reload(), f.Close())
}

// Reload syncs, which is all that there is a portable way to do.
func (f systemFile) Reload() error { return f.Sync() }

// Allocate only sets the length where the system has no portable way to do more.
func (f systemFile) Allocate(size int64) error { return f.Truncate(size) }
