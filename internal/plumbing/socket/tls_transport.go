package socket

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
)

// Sizes in bytes.
const (
	// sealSize is the most plaintext for one system call, and so the most that a slow peer leaves pending.
	sealSize = 128 << 10
	// sealMax limits the plaintext of one call, which may run in a goroutine that has other work.
	sealMax = 16 * sealSize
	// recordsSize is the size of a pooled buffer. It has room for the records of sealSize bytes.
	recordsSize = sealSize + 8<<10
	// pendingMax limits the pending bytes. Only a peer that keeps requesting key updates without reading can reach it.
	pendingMax = 8 * sealSize
	// readAheadFrom is the smallest Read for which several records are read at once.
	readAheadFrom = 24 << 10
)

var recordBuffers = sync.Pool{New: func() any { return new([recordsSize]byte) }}

// records is a queue of encrypted bytes. It has a buffer only while it is not empty.
type records struct {
	buf  *[recordsSize]byte
	rest []byte
}

// open returns rest, after giving an empty queue a buffer.
func (r *records) open() []byte {
	if r.buf == nil {
		r.buf = recordBuffers.Get().(*[recordsSize]byte)
		r.rest = r.buf[:0]
	}
	return r.rest
}

// drop removes the first n bytes.
func (r *records) drop(n int) {
	if r.rest = r.rest[n:]; len(r.rest) == 0 && r.buf != nil {
		recordBuffers.Put(r.buf)
		*r = records{}
	}
}

// transport is the connection under a TLS. After the handshake its Write never blocks. tls.Conn holds a lock during that
// call, so the reader's reply to a key update, or a Close, would otherwise hold up SealNow.
type transport struct {
	net.Conn
	raw         syscall.RawConn
	receive     func(fd int, p []byte) (int, error) // the system call that reads
	established atomic.Bool                         // the handshake is done

	// Guarded by TLS.reading.
	in     records
	wanted int // size of the TLS.Read that waits for its first record, or 0 once it has one

	gathering atomic.Bool // TLS.seal is running, and will send what is written
	pending   atomic.Bool // out is not empty
	mu        sync.Mutex  // never held while waiting
	out       records     // guarded by mu
}

// drainedError ends a Read that has used up the records that have arrived. tls.Conn stays usable, because it is temporary.
type drainedError struct{}

func (drainedError) Error() string   { return "no more TLS records have arrived" }
func (drainedError) Timeout() bool   { return false }
func (drainedError) Temporary() bool { return true }

var (
	errDrained   net.Error = drainedError{}
	errUnreading           = errors.New("the peer requests TLS messages and does not read them")
)

// NetConn is for Plain.
func (c *transport) NetConn() net.Conn { return c.Conn }

func (c *transport) Read(p []byte) (int, error) {
	switch {
	case len(c.in.rest) > 0:
	case !c.established.Load():
		return c.Conn.Read(p)
	case c.wanted == 0:
		return 0, errDrained
	case c.wanted < readAheadFrom:
		return awaitRead(c.raw, c.receive, p)
	default:
		if err := c.readAhead(); err != nil {
			return 0, err
		}
	}
	n := copy(p, c.in.rest)
	c.in.drop(n)
	return n, nil
}

// readAhead fills in with one system call. It has no buffer while it waits.
func (c *transport) readAhead() error {
	var failure error
	err := c.raw.Read(func(fd uintptr) bool {
		var n int
		n, failure = c.receive(int(fd), c.in.open()[:min(c.wanted, recordsSize)])
		c.in.rest = c.in.rest[:max(n, 0)]
		c.in.drop(0)
		return !errors.Is(failure, syscall.EAGAIN)
	})
	if len(c.in.rest) > 0 {
		return nil
	}
	return cmp.Or(err, os.NewSyscallError("read", failure), io.EOF)
}

func (c *transport) Write(p []byte) (int, error) {
	if !c.established.Load() {
		return c.Conn.Write(p)
	}
	c.mu.Lock()
	if len(c.out.rest) > pendingMax {
		c.mu.Unlock()
		return 0, errUnreading
	}
	c.out.rest = append(c.out.open(), p...)
	c.pending.Store(true)
	c.mu.Unlock()
	if !c.gathering.Load() {
		c.sendNow()
	}
	return len(p), nil
}

// sendNow sends what the socket takes without waiting. Unlike RawConn.Write, Control does not queue behind a waiting writer.
func (c *transport) sendNow() {
	if c.pending.Load() {
		_ = c.raw.Control(func(fd uintptr) { _ = c.send(int(fd)) })
	}
}

// send makes one system call for the pending bytes.
func (c *transport) send(fd int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := writeOne(fd, c.out.rest)
	c.out.drop(max(n, 0))
	c.pending.Store(len(c.out.rest) > 0)
	return err
}
