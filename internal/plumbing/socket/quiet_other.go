//go:build !linux || race

package socket

import "syscall"

// These are ordinary calls. The race detector needs them, like this version of write.

func readQuietly(fd int, p []byte) (int, error) { return syscall.Read(fd, p) }

func writeQuietly(fd int, p []byte) (int, error) { return syscall.Write(fd, p) }
