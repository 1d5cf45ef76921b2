//go:build !linux || race

package socket

import "syscall"

// write makes a system call for each buffer, until one is not taken whole. The race detector needs this version:
// only package syscall tells it that a write to a socket comes before the read at the other end.
func write(fd int, buffers [][]byte) (total int, err error) {
	for _, b := range buffers {
		n, err := syscall.Write(fd, b)
		if total == 0 && err != nil {
			return 0, err
		}
		if total += max(n, 0); n < len(b) {
			break
		}
	}
	return total, nil
}
