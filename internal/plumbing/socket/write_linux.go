//go:build !race

package socket

import "golang.org/x/sys/unix"

// maxBuffers is the number of buffers that one system call takes.
const maxBuffers = 1024

// write makes one system call for all buffers, so that the peer is woken once. It fails only if it writes nothing.
func write(fd int, buffers [][]byte) (n int, err error) {
	if len(buffers) == 1 {
		n, err = writeOne(fd, buffers[0])
	} else {
		n, err = unix.Writev(fd, buffers[:min(len(buffers), maxBuffers)])
	}
	return max(n, 0), err
}
