//go:build !race

package socket

import "golang.org/x/sys/unix"

// ReadBoth reads into first and then into second, with one system call.
func ReadBoth(fd int, first, second []byte) (int, error) {
	return unix.Readv(fd, [][]byte{first, second})
}
