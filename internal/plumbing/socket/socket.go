package socket

import (
	"cmp"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
)

// Raw returns a connection's socket, or nil if it cannot be written directly, as with TLS.
func Raw(conn net.Conn) syscall.RawConn {
	if c, ok := conn.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// WriteNow writes as much of the buffers as the socket takes without waiting, and returns that number of
// bytes. It leaves errors to the next regular write.
func WriteNow(raw syscall.RawConn, buffers [][]byte) int {
	a := attempts.Get().(*attempt)
	a.buffers = buffers
	_ = raw.Write(a.run)
	n := a.written
	a.buffers, a.written = nil, 0
	attempts.Put(a)
	return n
}

// Direct writes to a connection without waiting, with or without TLS, which saves waking the goroutine that would wait. The
// connection must have no write deadline.
type Direct struct {
	raw       syscall.RawConn
	encrypted *TLS
}

// DirectTo returns the Direct of conn.
func DirectTo(conn net.Conn) Direct {
	encrypted, _ := conn.(*TLS)
	return Direct{Raw(conn), encrypted}
}

// Possible reports whether the connection has a socket, without which WriteNow must not be called.
func (d Direct) Possible() bool { return d.raw != nil || d.encrypted != nil }

// WriteNow is like the function of that name.
func (d Direct) WriteNow(buffers [][]byte) int {
	if d.encrypted != nil {
		return d.encrypted.writeNow(buffers)
	}
	return WriteNow(d.raw, buffers)
}

// attempt is the state of a WriteNow. A closure would cost each write two allocations.
type attempt struct {
	buffers [][]byte
	written int
	run     func(fd uintptr) bool
}

var attempts = sync.Pool{New: func() any {
	a := new(attempt)
	a.run = func(fd uintptr) bool {
		a.written, _ = write(int(fd), a.buffers)
		return true
	}
	return a
}}

// WriteSome is like WriteNow, but waits until the socket takes something or its write deadline passes.
func WriteSome(raw syscall.RawConn, buffers [][]byte) (n int, err error) {
	err = whenWritable(raw, func(fd int) (err error) {
		n, err = write(fd, buffers)
		return err
	})
	return n, err
}

// whenWritable calls try until it does not find the socket full. After a timeout it tries once more, because the kernel
// reports a socket as writable only when much of its buffer is free, and a slow peer is not a dead one.
func whenWritable(raw syscall.RawConn, try func(fd int) error) error {
	var failure error
	err := raw.Write(func(fd uintptr) bool {
		failure = try(int(fd))
		return !errors.Is(failure, syscall.EAGAIN)
	})
	if errors.Is(err, os.ErrDeadlineExceeded) {
		_ = raw.Control(func(fd uintptr) {
			if try(int(fd)) == nil {
				err, failure = nil, nil
			}
		})
	}
	return cmp.Or(err, os.NewSyscallError("write", failure))
}
