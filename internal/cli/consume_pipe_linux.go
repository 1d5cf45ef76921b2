package cli

import (
	"cmp"
	"os"

	"golang.org/x/sys/unix"
)

// inspectPipe returns how many bytes a pipe holds, and whether it has no reader any more. It needs only the writing end.
func inspectPipe(pipe *os.File) (unread int64, readerEnded bool, err error) {
	raw, err := pipe.SyscallConn()
	if err != nil {
		return 0, false, err
	}
	var size uint32
	controlErr := raw.Control(func(fd uintptr) {
		// The reader is checked first, so that the size is final if the reader has ended.
		events := []unix.PollFd{{Fd: int32(fd)}}
		_, _ = unix.Poll(events, 0) // after an interruption, the next look finds out
		readerEnded = events[0].Revents&unix.POLLERR != 0
		size, err = unix.IoctlGetUint32(int(fd), unix.TIOCINQ) // Linux's other name for FIONREAD
	})
	return int64(size), readerEnded, cmp.Or(controlErr, err)
}
