package main

import (
	"io"
	"os"
	"syscall"
)

// splitStandardError returns the writer for log lines. If standard error is a pipe, it also makes
// descriptor 2 non-blocking. The runtime writes panics there, and with a stalled reader the process
// would otherwise hang instead of exiting.
func splitStandardError() io.Writer {
	var about syscall.Stat_t
	if syscall.Fstat(2, &about) != nil || about.Mode&syscall.S_IFMT != syscall.S_IFIFO {
		return os.Stderr
	}
	// Open the same pipe again. Setting O_NONBLOCK on the inherited descriptor would affect every
	// process that shares it, such as the shell.
	nonBlocking, err := syscall.Open("/proc/self/fd/2", syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return os.Stderr // another user's pipe; a panic may block
	}
	defer syscall.Close(nonBlocking)
	blocking, _, errno := syscall.Syscall(syscall.SYS_FCNTL, 2, syscall.F_DUPFD_CLOEXEC, 3)
	if errno != 0 || syscall.Dup3(nonBlocking, 2, 0) != nil {
		return os.Stderr
	}
	return os.NewFile(blocking, "/dev/stderr")
}
