//go:build !linux

package system

import (
	"os"
	"syscall"
	"testing"
)

// HasProc reports whether /proc describes processes.
const HasProc = false

// Child returns the attributes of a process that a test starts. It outlives a test process that crashes.
func Child() *syscall.SysProcAttr { return &syscall.SysProcAttr{} }

// Freezable is Child. The process stays in the test's process group, because otherwise it would outlive Ctrl-C.
func Freezable() *syscall.SysProcAttr { return Child() }

// Limit skips the test.
func Limit(t testing.TB, _, _ int, _ uint64) {
	t.Helper()
	t.Skip("only Linux can limit the resources of another process")
}

// Allocate fails, as it does on a file system that cannot reserve space.
func Allocate(*os.File, int64, int64) error { return syscall.EOPNOTSUPP }

// SyncData makes a file's content durable.
func SyncData(f *os.File) error { return f.Sync() }

// Evict skips the test.
func Evict(t testing.TB, _ string) {
	t.Helper()
	t.Skip("only Linux can drop files from the page cache")
}
