//go:build !linux || race

package socket

import "syscall"

// ReadBoth reads only into first. The race detector needs this version, like that of write.
func ReadBoth(fd int, first, _ []byte) (int, error) { return syscall.Read(fd, first) }
