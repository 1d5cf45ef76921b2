package system

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"amqpd/test/internal/must"
)

// HasProc reports whether /proc describes processes.
const HasProc = true

// Child returns the attributes of a process that is killed when the test's process ends.
func Child() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

// Freezable is like Child, for a process that a test may suspend, and gives it a process group of its own. In the test's group
// it would be resumed when the shell that started the tests in the background exits: that orphans the group, and the kernel
// answers with SIGHUP and SIGCONT.
func Freezable() *syscall.SysProcAttr {
	attributes := Child()
	attributes.Setpgid = true
	return attributes
}

// Limit sets a resource limit of another process.
func Limit(t testing.TB, pid, resource int, most uint64) {
	t.Helper()
	must.OK(t, unix.Prlimit(pid, resource, &unix.Rlimit{Cur: most, Max: most}, nil))
}

// Allocate reserves disk space for a part of a file.
func Allocate(f *os.File, offset, size int64) error {
	return syscall.Fallocate(int(f.Fd()), 0, offset, size)
}

// SyncData makes a file's content durable.
func SyncData(f *os.File) error { return syscall.Fdatasync(int(f.Fd())) }

// Evict drops the synced files below a directory from the page cache.
func Evict(t testing.TB, dir string) {
	must.OK(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		f, err := os.Open(path)
		if err != nil {
			return nil //nolint:nilerr // a socket, or a file that the broker has just removed
		}
		defer f.Close()
		return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
	}))
}
