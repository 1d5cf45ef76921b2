package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
)

// TCP is a connection between nodes, whose calls are quiet unless it carries much data. Unlike Read it starts no timer,
// because a member of a cluster has several a second.
type TCP struct {
	*net.TCPConn
	raw  syscall.RawConn
	read func(fd int, p []byte) (int, error) // receive, bound once
	bulk atomic.Bool                         // the last read that got data exceeded quietBytes
}

// NewTCP wraps an open connection.
func NewTCP(conn *net.TCPConn) *TCP {
	c := &TCP{TCPConn: conn, raw: Raw(conn)}
	c.read = c.receive
	return c
}

// Read implements net.Conn.
func (c *TCP) Read(p []byte) (int, error) { return awaitRead(c.raw, c.read, p) }

func (c *TCP) receive(fd int, p []byte) (n int, err error) {
	if c.bulk.Load() {
		n, err = syscall.Read(fd, p)
	} else {
		n, err = readQuietly(fd, p)
	}
	if n > 0 {
		c.bulk.Store(n > quietBytes)
	}
	return n, err
}

// reading is the state of an awaitRead. A closure would cost each read three allocations.
type reading struct {
	receive func(fd int, p []byte) (int, error)
	p       []byte
	n       int
	failure error
	run     func(fd uintptr) bool // try, bound once
}

var readings = sync.Pool{New: func() any {
	r := new(reading)
	r.run = r.try
	return r
}}

// try returns false if the socket has nothing.
func (r *reading) try(fd uintptr) bool {
	r.n, r.failure = r.receive(int(fd), r.p)
	for r.failure == syscall.EINTR {
		r.n, r.failure = r.receive(int(fd), r.p)
	}
	return r.failure != syscall.EAGAIN
}

// awaitRead is net.Conn.Read with receive as its system call, which returns a bare syscall.Errno.
func awaitRead(raw syscall.RawConn, receive func(fd int, p []byte) (int, error), p []byte) (int, error) {
	r := readings.Get().(*reading)
	r.receive, r.p = receive, p
	err := raw.Read(r.run)
	n, failure := r.n, r.failure
	*r = reading{run: r.run}
	readings.Put(r)
	switch {
	case err != nil:
		return 0, err
	case failure != nil:
		return 0, opError("read", failure)
	case n == 0 && len(p) > 0:
		return 0, io.EOF
	}
	return n, nil
}

// Write implements net.Conn.
func (c *TCP) Write(p []byte) (n int, err error) {
	var failure error
	err = c.raw.Write(func(fd uintptr) bool {
		for failure = nil; n < len(p) && (failure == nil || errors.Is(failure, syscall.EINTR)); {
			var sent int
			sent, failure = writeOne(int(fd), p[n:])
			n += max(sent, 0)
		}
		return !errors.Is(failure, syscall.EAGAIN)
	})
	if err == nil && failure != nil {
		err = opError("write", failure)
	}
	return n, err
}

func opError(call string, err error) error {
	return &net.OpError{Op: call, Net: "tcp", Err: os.NewSyscallError(call, err)}
}

// WriteAll is buffers.WriteTo, except that a single buffer goes through Write, which may be quiet, and that TLS does not
// make a system call for each buffer.
func WriteAll(to io.Writer, buffers *net.Buffers) (err error) {
	if encrypted, is := to.(*TLS); is {
		return encrypted.writeAll(*buffers)
	}
	if len(*buffers) == 1 {
		_, err = to.Write((*buffers)[0])
	} else {
		_, err = buffers.WriteTo(to)
	}
	return err
}
