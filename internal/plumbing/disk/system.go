package disk

import (
	"errors"
	"io"
	"os"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// SystemFS is the operating system's file system.
type SystemFS struct{}

// MkdirAll implements FS. Other users get no access to the directories.
func (SystemFS) MkdirAll(dir string) error { return MkdirAll(dir, 0o750) }

// Create implements FS.
func (SystemFS) Create(name string) (File, error) {
	return openSystem(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
}

// Open implements FS.
func (SystemFS) Open(name string) (File, error) { return openSystem(name, os.O_RDWR) }

// OpenToRead is SystemFS.Open for a file that need not be writable.
func OpenToRead(name string) (File, error) { return openSystem(name, os.O_RDONLY) }

func openSystem(name string, flag int) (File, error) {
	f, err := OpenFile(name, flag, 0o640)
	if err != nil {
		return nil, err
	}
	readOnce(f)
	return newSystemFile(f), nil
}

// Size implements SizeTeller.
func (SystemFS) Size(name string) (int64, error) {
	info, err := os.Stat(name)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// Rename implements FS.
func (SystemFS) Rename(from, to string) error { return os.Rename(from, to) }

// Remove implements FS.
func (SystemFS) Remove(name string) error { return os.Remove(name) }

// List implements FS.
func (SystemFS) List(dir string) ([]string, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	names, err := d.Readdirnames(-1)
	return names, errors.Join(err, d.Close())
}

// SyncDir implements FS.
func (SystemFS) SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Lock implements FS with flock, so the kernel releases the lock however the process exits.
func (SystemFS) Lock(name, content string) (io.Closer, error) {
	f, err := OpenFile(name, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		owner, _ := io.ReadAll(io.LimitReader(f, 64))
		f.Close()
		return nil, &LockedError{Content: strings.TrimSpace(string(owner))}
	}
	if err == nil {
		err = f.Truncate(0)
	}
	if err == nil {
		_, err = f.WriteAt([]byte(content), 0)
	}
	if err != nil && !errors.Is(err, unix.ENOSPC) { // a full disk can still be locked
		f.Close()
		return nil, err
	}
	return f, nil
}

// systemFile adds the platform-specific methods to os.File; see system_linux.go.
type systemFile struct {
	*os.File
	inode *atomic.Uint64 // 0 until LostName has read it
}

func newSystemFile(f *os.File) systemFile { return systemFile{f, new(atomic.Uint64)} }

func (f systemFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
