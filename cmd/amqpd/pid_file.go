package main

import (
	"os"
	"path/filepath"
	"strconv"

	"amqpd/internal/plumbing/disk"
)

// pidFile is the file with the node's process ID, for which start scripts wait.
type pidFile struct {
	path   string
	before []byte // what the file held before this process wrote it; nil if it did not exist
}

// ownPID returns the content of this process's PID file.
func ownPID() string { return strconv.Itoa(os.Getpid()) + "\n" }

// write writes this process's ID. That happens before the node starts, because a script waits only briefly for the file.
func (f *pidFile) write() error {
	f.before, _ = os.ReadFile(f.path) // there is usually none
	if err := disk.MkdirAll(filepath.Dir(f.path), 0o750); err != nil {
		return err
	}
	return disk.WriteFile(f.path, []byte(ownPID()), 0o640)
}

// isOwn reports whether the file still names this process.
func (f *pidFile) isOwn() bool {
	text, err := os.ReadFile(f.path)
	return err == nil && string(text) == ownPID()
}

// remove removes the file after a clean stop. Otherwise a script that waits for the next start would find a process that has ended.
func (f *pidFile) remove() {
	if f.isOwn() {
		_ = os.Remove(f.path) // the node has stopped either way
	}
}

// giveBack undoes write after a failure, because the start may have failed beside a running node whose file this was. If there was
// no file, it stays, so that a waiting script learns of the failure at once.
func (f *pidFile) giveBack() {
	if f.before != nil && f.isOwn() {
		_ = disk.WriteFile(f.path, f.before, 0o640) // the caller reports the failure that matters
	}
}
