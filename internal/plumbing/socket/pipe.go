package socket

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// pipeSize is the number of bytes that one direction of a pipe buffers.
const pipeSize = 256 << 10

var pipeBuffers = sync.Pool{New: func() any { return new([pipeSize]byte) }}

// Pipe is one end of a connection inside the process. Unlike net.Pipe it has a buffer, so it can be written without
// blocking. It takes no file descriptor, and no buffer while it is empty.
type Pipe struct {
	in, out       *pipeHalf
	local, remote pipeAddr
	writing       sync.Mutex // keeps the bytes of one Write together
}

// pipeHalf is one direction of a pipe.
type pipeHalf struct {
	mu          sync.Mutex
	changed     sync.Cond
	buf         *[pipeSize]byte // nil if empty
	start, end  int
	closed      bool
	read, write deadline
}

type deadline struct {
	at    time.Time
	timer *time.Timer
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

type pipeAddr string

func (pipeAddr) Network() string  { return "pipe" }
func (a pipeAddr) String() string { return string(a) }

// NewPipe returns the two ends of a pipe, which have the given addresses.
func NewPipe(first, second string) (*Pipe, *Pipe) {
	a, b := new(pipeHalf), new(pipeHalf)
	a.changed.L, b.changed.L = &a.mu, &b.mu
	return &Pipe{in: a, out: b, local: pipeAddr(first), remote: pipeAddr(second)},
		&Pipe{in: b, out: a, local: pipeAddr(second), remote: pipeAddr(first)}
}

// Read waits for bytes, and returns io.EOF once the pipe is closed and empty.
func (p *Pipe) Read(b []byte) (int, error) {
	h := p.in
	h.mu.Lock()
	defer h.mu.Unlock()
	for ; ; h.changed.Wait() {
		switch {
		case h.read.passed():
			return 0, os.ErrDeadlineExceeded
		case h.buf != nil:
			n := copy(b, h.buf[h.start:h.end])
			if h.start += n; h.start == h.end {
				pipeBuffers.Put(h.buf)
				h.buf, h.start, h.end = nil, 0, 0
				h.changed.Broadcast()
			}
			return n, nil
		case h.closed:
			return 0, io.EOF
		}
	}
}

// Write waits until all of b is buffered.
func (p *Pipe) Write(b []byte) (n int, err error) {
	p.writing.Lock()
	defer p.writing.Unlock()
	h := p.out
	h.mu.Lock()
	defer h.mu.Unlock()
	for ; ; h.changed.Wait() {
		switch {
		case h.closed:
			return n, io.ErrClosedPipe
		case h.write.passed():
			return n, os.ErrDeadlineExceeded
		}
		if n += h.put(b[n:]); n == len(b) {
			return n, nil
		}
	}
}

// WriteNow writes as much of the buffers as fits, and returns that number of bytes. It must not overlap a Write.
func (p *Pipe) WriteNow(buffers [][]byte) (n int) {
	h := p.out
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, b := range buffers {
		n += h.put(b)
	}
	return n
}

// put buffers as much of b as fits. REQUIRES mu.
func (h *pipeHalf) put(b []byte) int {
	if h.closed || len(b) == 0 {
		return 0
	}
	if h.buf == nil {
		h.buf = pipeBuffers.Get().(*[pipeSize]byte)
		h.changed.Broadcast()
	}
	n := copy(h.buf[h.end:], b)
	h.end += n
	return n
}

// Close ends both directions. What was written can still be read.
func (p *Pipe) Close() error {
	for _, h := range []*pipeHalf{p.in, p.out} {
		h.mu.Lock()
		h.closed = true
		h.changed.Broadcast()
		h.mu.Unlock()
	}
	return nil
}

// LocalAddr implements net.Conn.
func (p *Pipe) LocalAddr() net.Addr { return p.local }

// RemoteAddr implements net.Conn.
func (p *Pipe) RemoteAddr() net.Addr { return p.remote }

// SetDeadline implements net.Conn.
func (p *Pipe) SetDeadline(t time.Time) error {
	p.in.set(&p.in.read, t)
	return p.SetWriteDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (p *Pipe) SetReadDeadline(t time.Time) error {
	p.in.set(&p.in.read, t)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (p *Pipe) SetWriteDeadline(t time.Time) error {
	p.out.set(&p.out.write, t)
	return nil
}

func (h *pipeHalf) set(d *deadline, t time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
	}
	*d = deadline{at: t}
	if d.passed() {
		h.changed.Broadcast()
	} else if !t.IsZero() {
		d.timer = time.AfterFunc(time.Until(t), func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.changed.Broadcast()
		})
	}
}
