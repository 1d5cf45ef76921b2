package cli

import (
	"cmp"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// pipe is the writing end of a pipe or a socket.
type pipe struct {
	file     *os.File
	isSocket bool
	// emptied is the poll event that comes when the reader has taken everything, or 0 if there is none.
	emptied int16
}

// newPipe shrinks a pipe to one page. Such a pipe is writable only while it is empty, so poll can wait for its reader.
func newPipe(file *os.File, isSocket bool) *pipe {
	p := &pipe{file: file, isSocket: isSocket}
	_ = p.control(func(fd uintptr) error { // without the event, inspect only takes longer
		_, err := unix.FcntlInt(fd, unix.F_SETPIPE_SZ, os.Getpagesize())
		if err == nil {
			p.emptied = unix.POLLOUT
		}
		return err
	})
	return p
}

func (p *pipe) control(f func(fd uintptr) error) error {
	raw, err := p.file.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) { err = f(fd) })
	return cmp.Or(controlErr, err)
}

// inspect waits at most for the given time, and reports whether the reader has read everything, and whether it has ended.
func (p *pipe) inspect(wait time.Duration) (isEmpty, readerEnded bool, err error) {
	err = p.control(func(fd uintptr) error {
		events := []unix.PollFd{{Fd: int32(fd), Events: p.emptied}}
		poll := func(wait time.Duration) {
			timeout := unix.NsecToTimespec(int64(wait))
			_, _ = unix.Ppoll(events, &timeout, nil) // after an interruption, the next look finds out
			readerEnded = events[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
		}
		poll(wait)
		if !p.isSocket {
			unread, err := unix.IoctlGetUint32(int(fd), unix.TIOCINQ) // Linux's other name for FIONREAD
			isEmpty = unread == 0
			return err
		}
		// A socket also becomes empty when its reader closes it without reading. That leaves the error ECONNRESET.
		unread, err := unix.IoctlGetUint32(int(fd), unix.SIOCOUTQ)
		poll(0)
		isEmpty = unread == 0 && events[0].Revents&unix.POLLERR == 0
		return err
	})
	return isEmpty, readerEnded, err
}
