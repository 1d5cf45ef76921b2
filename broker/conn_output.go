package broker

import (
	"cmp"
	"errors"
	"math/bits"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// output is the sending half of a connection: frames are appended by whoever
// has something for the client (its own reader, a publisher that delivers to
// it, the committer that confirms), and written by the first of them that
// finds nobody writing.
//
// Frames gather in chunks; a flush takes all chunks and writes them outside
// the lock. On a plain TCP socket a flush tries a non-blocking write in the
// caller's goroutine and leaves what the socket did not take to a goroutine
// that lives only until the backlog is gone.
type output struct {
	conn net.Conn
	raw  syscall.RawConn // nil where the socket cannot be written directly (TLS)
	// patience is how long the other side may read nothing while something waits for
	// it; 0: as long as it likes.
	patience time.Duration

	// size is how many bytes wait to be written, including those being
	// written now. It changes under mu and is read without it by gates.
	size atomic.Int64
	// counted is how much of that is counted in all.
	counted atomic.Int64
	all     *unread // what waits for all clients; nil: it is not limited
	// starved is set by a gate that refused a delivery because size was over
	// outputHigh; whoever brings size under outputLow clears it and calls resume.
	starved atomic.Bool
	// resume asks the queues of this connection's consumers to dispatch again.
	resume func()
	// failed is called once, when the socket can no longer be written.
	failed func(error)
	// written counts bytes given to the socket; heartbeats compare it.
	written atomic.Int64
	// writes counts the pieces in which they were written, for views.
	writes atomic.Uint64

	mu      sync.Mutex
	chunks  [][]byte      // guarded by mu; the last one is appended to
	writing bool          // guarded by mu: somebody is writing taken chunks
	closed  bool          // guarded by mu: nothing is written any more
	unsent  [][]byte      // guarded by mu: chunks of which nothing was written when it was closed
	ended   chan struct{} // guarded by mu: closed when nobody is writing any more; nil: nobody waits for that
	waiters []chan struct{}
	dirtyBy *batch // guarded by mu: the batch that will flush this output
}

// rawOf is a connection's socket, nil where it cannot be written directly.
func rawOf(conn net.Conn) syscall.RawConn {
	if c, ok := conn.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// tail returns the chunk that frames are appended to, with room for about n
// bytes more. REQUIRES mu. The caller appends and stores it with setTail.
func (o *output) tail(n int) []byte {
	if k := len(o.chunks); k > 0 {
		if c := o.chunks[k-1]; len(c)+n <= cap(c) {
			return c
		}
	}
	room := max(n, outputChunk)
	if len(o.chunks) == 0 && n <= outputSmall {
		room = outputSmall
	}
	c := large.Get(room)
	o.chunks = append(o.chunks, c)
	return c
}

// setTail stores the chunk got by tail after frames were appended to it.
// REQUIRES mu.
func (o *output) setTail(c []byte) {
	k := len(o.chunks) - 1
	grown := len(c) - len(o.chunks[k])
	o.chunks[k] = c
	o.size.Add(int64(grown))
	o.all.count(o)
}

// append adds whole frames made by f, which may add up to about n bytes.
func (o *output) append(n int, f func(b []byte) []byte) {
	o.mu.Lock()
	if !o.closed {
		o.setTail(f(o.tail(n)))
	}
	o.mu.Unlock()
}

// flush writes what waits, unless somebody is at it: they will see it.
func (o *output) flush() {
	if o.size.Load() == 0 {
		return
	}
	o.mu.Lock()
	if o.writing || o.closed || len(o.chunks) == 0 {
		o.mu.Unlock()
		return
	}
	o.writing = true
	o.mu.Unlock()
	if o.raw == nil {
		go o.drain(nil, 0)
		return
	}
	for range inlineWrites {
		taken := o.take()
		if taken == nil {
			return
		}
		rest, sent, err := o.writeNow(taken)
		if err != nil {
			o.fail(err, untouched(rest, sent))
			return
		}
		if len(rest) > 0 {
			go o.drain(rest, sent)
			return
		}
	}
	go o.drain(nil, 0)
}

// take removes all waiting chunks for writing. With none left it ends this
// writer's turn and returns nil.
func (o *output) take() [][]byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.chunks) == 0 || o.closed {
		o.stopWriting()
		return nil
	}
	taken := o.chunks
	o.chunks = nil
	return taken
}

// drain writes chunks, of which the first is written up to sent, blocking, until
// nothing waits. It runs in its own goroutine and owns the writer's turn.
func (o *output) drain(chunks [][]byte, sent int) {
	for {
		if chunks == nil {
			if chunks = o.take(); chunks == nil {
				return
			}
		}
		for i, c := range chunks {
			n, err := o.writeSlowly(c[sent:])
			if err != nil {
				o.fail(err, untouched(chunks[i:], sent+n))
				return
			}
			large.Put(c)
			sent = 0
		}
		chunks = nil
		_ = o.conn.SetWriteDeadline(time.Time{}) // writeNow is not to meet it
	}
}

const (
	// outputPatience is a client's.
	outputPatience = 30 * time.Second
	// outputPiece is what has to be read in that time over TLS, where a write that has
	// begun cannot be continued: one record.
	outputPiece = 16 << 10
)

// writeSlowly writes b, blocking, for as long as the client reads at all. It returns how
// much was written.
func (o *output) writeSlowly(b []byte) (written int, err error) {
	for written < len(b) {
		piece := b[written:]
		if o.raw == nil {
			piece = piece[:min(len(piece), outputPiece)]
		}
		if o.patience > 0 {
			_ = o.conn.SetWriteDeadline(time.Now().Add(o.patience))
		}
		n, err := o.conn.Write(piece)
		written += n
		o.progress(n)
		if err != nil && (n == 0 || o.raw == nil || !errors.Is(err, os.ErrDeadlineExceeded)) {
			return written, err
		}
	}
	return written, nil
}

// writeNow writes as much of chunks as the socket takes without blocking and
// returns those that are left, of which the first is written up to sent, with an error
// too.
func (o *output) writeNow(chunks [][]byte) (rest [][]byte, sent int, err error) {
	for i, c := range chunks {
		sent = 0
		werr := o.raw.Write(func(fd uintptr) bool {
			for sent < len(c) {
				n, e := syscall.Write(int(fd), c[sent:])
				if e == syscall.EINTR {
					continue
				}
				if e == syscall.EAGAIN {
					return true
				}
				if e != nil {
					err = e
					return true
				}
				sent += n
			}
			return true
		})
		if werr != nil || err != nil {
			return chunks[i:], sent, cmp.Or(err, werr)
		}
		if sent < len(c) {
			if sent > 0 {
				o.progress(sent)
			}
			return chunks[i:], sent, nil
		}
		o.progress(sent)
		large.Put(c)
	}
	return nil, 0, nil
}

// progress lowers size and wakes who waited for that.
func (o *output) progress(n int) {
	o.written.Add(int64(n))
	o.writes.Add(1)
	left := o.size.Add(int64(-n))
	o.all.count(o)
	if left > outputLow {
		return
	}
	if o.starved.Load() && o.starved.Swap(false) {
		o.resume()
	}
	o.mu.Lock()
	waiters := o.waiters
	o.waiters = nil
	o.mu.Unlock()
	for _, w := range waiters {
		close(w)
	}
}

// room tells whether a delivery may be added. A refusal is remembered, so that
// resume is called when there is room again.
func (o *output) room() bool {
	if o.small() {
		return true
	}
	o.starved.Store(true)
	return o.small()
}

// small tells whether so little waits that more may be added.
func (o *output) small() bool {
	waits := int(o.size.Load())
	return waits < unreadStep || waits < o.all.most(outputHigh)
}

// drained returns a channel that is closed when the backlog is small again or
// the output is closed, or nil if it is small now.
func (o *output) drained() <-chan struct{} {
	if o.small() {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed || o.size.Load() <= min(outputLow, unreadStep) {
		return nil
	}
	w := make(chan struct{})
	o.waiters = append(o.waiters, w)
	return w
}

// untouched is those of chunks of which nothing was written; the first one was up to
// sent.
func untouched(chunks [][]byte, sent int) [][]byte {
	if sent > 0 {
		return chunks[1:]
	}
	return chunks
}

// fail ends the output after a write error; nothing was written of rest.
func (o *output) fail(err error, rest [][]byte) {
	o.mu.Lock()
	o.unsent = append(o.unsent, rest...)
	o.stopWriting()
	o.mu.Unlock()
	o.close()
	o.failed(err)
}

// stopWriting ends a writer's turn. REQUIRES mu.
func (o *output) stopWriting() {
	o.writing = false
	if o.ended != nil {
		close(o.ended)
		o.ended = nil
	}
}

// awaitWriter waits until unsent is complete. It comes after close, and after the
// socket was closed, so whoever is writing ends soon.
func (o *output) awaitWriter() {
	o.mu.Lock()
	if !o.writing {
		o.mu.Unlock()
		return
	}
	ended := make(chan struct{})
	o.ended = ended
	o.mu.Unlock()
	<-ended
}

// close drops what waits; nothing is written any more.
func (o *output) close() {
	o.mu.Lock()
	o.closed = true
	o.unsent = append(o.unsent, o.chunks...)
	o.chunks = nil
	waiters := o.waiters
	o.waiters = nil
	o.mu.Unlock()
	for _, w := range waiters {
		close(w)
	}
}

const (
	// unreadShare is the part of the memory limit that may wait for all clients
	// together: one of so many. unreadMost is what may without such a limit.
	unreadShare = 8
	unreadMost  = 512 << 20
	// unreadStep is how exactly that is counted for each connection.
	unreadStep = 64 << 10
)

// unread is what waits to be read by all clients together. While it is too much, the
// connections with more than their share get nothing more, and are not read from.
type unread struct {
	b       *Broker
	octets  atomic.Int64
	outputs atomic.Int64 // that have some part in it
}

// most is how much may wait for a client that could have up to high.
func (u *unread) most(high int) int {
	if u == nil {
		return high
	}
	budget := int64(unreadMost)
	if limit := u.b.Limits().Memory; limit > 0 {
		budget = int64(limit / unreadShare)
	}
	if u.octets.Load() < budget {
		return high
	}
	return min(high, max(int(budget/max(u.outputs.Load(), 1)), unreadStep))
}

// count brings an output's part up to date; whoever changes its size calls it then.
func (u *unread) count(o *output) {
	for u != nil {
		now, was := o.size.Load(), o.counted.Load()
		if near := now-was < unreadStep && was-now < unreadStep; near && (now > 0 || was == 0) {
			return
		}
		if o.counted.CompareAndSwap(was, now) {
			u.add(was, now)
		}
	}
}

// forget ends the part of an output that nobody writes any more.
func (u *unread) forget(o *output) {
	if u != nil {
		u.add(o.counted.Swap(0), 0)
	}
}

func (u *unread) add(was, now int64) {
	u.octets.Add(now - was)
	switch {
	case was == 0 && now > 0:
		u.outputs.Add(1)
	case was > 0 && now == 0:
		u.outputs.Add(-1)
	}
}

// bufferPool recycles large buffers by size: powers of two from 64 KiB to 16 MiB.
// Bodies that come in pieces are put together in them, and frames gather in them
// for a socket. It is an amqp.Memory.
type bufferPool [maxBufferBits - minBufferBits + 1]sync.Pool // of *[]byte

const (
	minBufferBits = 16
	maxBufferBits = 24
)

// large is the node's.
var large bufferPool

// bufferClass returns the pool for n bytes, or -1 where they are too few or too
// many for one.
func bufferClass(n int) int {
	class := bits.Len(uint(n-1)) - minBufferBits
	if n <= 0 || class < 0 || class > maxBufferBits-minBufferBits {
		return -1
	}
	return class
}

// Get returns an empty buffer with room for n bytes, twice that at most. It is
// the caller's, until Put.
func (p *bufferPool) Get(n int) []byte {
	class := bufferClass(n)
	if class < 0 {
		return make([]byte, 0, n)
	}
	if b := p.Spare(n); b != nil {
		return b
	}
	return make([]byte, 0, 1<<(class+minBufferBits))
}

// Spare is Get where that takes no new memory, and nil otherwise.
func (p *bufferPool) Spare(n int) []byte {
	class := bufferClass(n)
	if class < 0 {
		return nil
	}
	b, _ := p[class].Get().(*[]byte)
	if b == nil {
		return nil
	}
	return (*b)[:0]
}

// Put takes a buffer back. Nobody may use it any more. One of another size than
// Get gives is left to the garbage collector.
func (p *bufferPool) Put(b []byte) {
	if class := bufferClass(cap(b)); class >= 0 && cap(b) == 1<<(class+minBufferBits) {
		p[class].Put(&b)
	}
}
