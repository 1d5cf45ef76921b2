package broker

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"amqpd/internal/socket"
)

// The limits of an output. Sizes are in bytes.
const (
	// outputChunk is the size of an output buffer. outputSmall is the size of the first one, which is
	// all that a quiet connection needs.
	outputChunk = 64 << 10
	outputSmall = 1 << 10
	// A connection's consumers pause when its unwritten output exceeds outputHigh, and resume when it
	// falls below outputLow.
	outputHigh = 1 << 20
	outputLow  = 256 << 10
	// inlineWrites limits the socket writes that a publisher's goroutine does for another connection.
	inlineWrites = 4
)

// output is the sending half of a connection. Any goroutine may append frames: the connection's
// reader, a publisher that delivers to it, or the committer that confirms. The first one to flush
// becomes the writer.
//
// Frames collect in chunks, and the writer takes all chunks and writes them outside the lock. It first
// tries a non-blocking write in the caller's goroutine. The rest goes to a goroutine that lives only
// until the backlog is written.
type output struct {
	conn net.Conn
	raw  syscall.RawConn // nil if the socket cannot be written directly, as with TLS
	// writeTimeout is how long the peer may read nothing while output is waiting. 0 means no limit.
	writeTimeout time.Duration

	// size is the number of unwritten bytes, including a write in progress. It grows under mu and is
	// read without it.
	size atomic.Int64
	// counted is the part of size that budget has counted.
	counted atomic.Int64
	budget  *outputBudget // shared by all clients; nil means no limit
	// starved is set when a delivery was refused because the output was full. The writer that brings
	// size down to outputLow clears it and calls resume.
	starved atomic.Bool
	// deferred is set while roomForLarge has a call of resume scheduled.
	deferred atomic.Bool
	// resume wakes the connection's consumers.
	resume func()
	// failed is called once, after a write error.
	failed func(error)
	// written counts the bytes written to the socket. Heartbeats use it to detect an idle connection.
	written atomic.Int64
	// writes counts socket writes, for views.
	writes atomic.Uint64
	// claimants orders the goroutines in claim. It comes before mu.
	claimants sync.Mutex

	// mu also guards the state of the connection's channels, so that a frame and its bookkeeping need one lock.
	mu      sync.Mutex
	waiting backlog       // guarded by mu; frames are appended to the last chunk
	writing bool          // guarded by mu: a goroutine is the writer
	claimed bool          // guarded by mu: a goroutine waits in claim, and will write what is left
	closed  bool          // guarded by mu: nothing more is written
	unsent  [][]byte      // guarded by mu: chunks that were wholly unwritten at the close
	ended   chan struct{} // guarded by mu: closed when the writer stops; nil if no one waits
	waiters []chan struct{}
	dirtyBy *dirtyOutputs // guarded by mu: the list that will flush this output
}

// initClient prepares a zero output for a client. resume is called when there is room again, and failed after a
// write error. u may be nil.
func (o *output) initClient(nc net.Conn, u *outputBudget, resume func(), failed func(error)) {
	o.conn, o.raw, o.writeTimeout = nc, socket.Raw(nc), clientWriteTimeout
	o.budget, o.resume, o.failed = u, resume, failed
}

// initPeer prepares a zero output for another node. It has no budget or timeout, and closes nc after a write error.
func (o *output) initPeer(nc net.Conn) {
	o.conn, o.raw = nc, socket.Raw(nc)
	o.resume, o.failed = func() {}, func(error) { _ = nc.Close() }
}

// disableTimeout lets the client stop reading for any time. Call it before the first write.
func (o *output) disableTimeout() { o.writeTimeout = 0 }

// Size returns the number of unwritten bytes.
func (o *output) Size() int64 { return o.size.Load() }

// Written returns the number of bytes that the socket has taken.
func (o *output) Written() int64 { return o.written.Load() }

// Writes returns the number of socket writes.
func (o *output) Writes() uint64 { return o.writes.Load() }

// Closed reports whether nothing more is written. REQUIRES mu.
func (o *output) Closed() bool { return o.closed }

// Limit returns the backlog that the output may have: high bytes, or less while the budget is exceeded.
func (o *output) Limit(high int) int { return o.budget.limit(high) }

// tail returns the last chunk, with room for n more bytes. The caller appends to it and passes it to
// setTail. REQUIRES mu.
func (o *output) tail(n int) []byte {
	if k := len(o.waiting.chunks); k > 0 {
		if c := o.waiting.chunks[k-1]; len(c)+n <= cap(c) {
			return c
		}
	}
	room := max(n, outputChunk)
	if len(o.waiting.chunks) == 0 && n <= outputSmall {
		room = outputSmall
	}
	c := buffers.Get(room)
	o.waiting.chunks = append(o.waiting.chunks, c)
	return c
}

// smallTail is like tail, but the chunks grow with the backlog, because thousands of outputs may get a few
// messages at the same time. REQUIRES mu.
func (o *output) smallTail(n int) []byte {
	if k := len(o.waiting.chunks); k == 0 || len(o.waiting.chunks[k-1])+n > cap(o.waiting.chunks[k-1]) {
		o.waiting.chunks = append(o.waiting.chunks, buffers.Get(max(n, outputSmall, min(int(o.size.Load()), outputChunk))))
	}
	return o.waiting.chunks[len(o.waiting.chunks)-1]
}

// setTail stores the chunk from tail after frames were appended. REQUIRES mu.
func (o *output) setTail(c []byte) {
	k := len(o.waiting.chunks) - 1
	grown := len(c) - len(o.waiting.chunks[k])
	o.waiting.chunks[k] = c
	o.size.Add(int64(grown))
	o.budget.count(o)
}

// append adds the frames that f encodes, which should take at most n bytes.
func (o *output) append(n int, f func(b []byte) []byte) {
	o.mu.Lock()
	if !o.closed {
		o.setTail(f(o.tail(n)))
	}
	o.mu.Unlock()
}

// flush writes the waiting output. If another goroutine is already the writer, it leaves the work to
// that one.
func (o *output) flush() {
	if o.size.Load() == 0 {
		return
	}
	o.mu.Lock()
	if o.writing || o.closed || len(o.waiting.chunks) == 0 {
		o.mu.Unlock()
		return
	}
	o.writing = true
	o.mu.Unlock()
	for range inlineWrites {
		taken := o.take()
		if taken.chunks == nil {
			return
		}
		if o.writeNow(&taken); o.unfinished(&taken) {
			go o.drain(taken)
			return
		}
	}
	go o.drain(backlog{})
}

// take removes and returns all waiting chunks. If there are none, or the turn is claimed, it ends
// the writer's turn and returns none.
func (o *output) take() (taken backlog) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.waiting.chunks) == 0 || o.closed || o.claimed {
		o.stopWriting()
		return taken
	}
	taken, o.waiting = o.waiting, backlog{}
	return taken
}

// unfinished reports whether the socket has yet to take some of what the writer has taken.
func (o *output) unfinished(taken *backlog) bool {
	encrypted, is := o.conn.(*socket.TLS)
	return len(taken.chunks) > 0 || is && encrypted.Pending()
}

// drain is the writer goroutine. It writes taken and then all further output, with blocking writes.
func (o *output) drain(taken backlog) {
	for {
		if err := o.writeSlowly(&taken); err != nil {
			o.fail(err, taken.abandon())
			return
		}
		_ = o.conn.SetWriteDeadline(time.Time{}) // the deadline must not affect writeNow
		if taken = o.take(); taken.chunks == nil {
			return
		}
	}
}

const (
	// clientWriteTimeout is the writeTimeout of a client connection.
	clientWriteTimeout = 30 * time.Second
	// opaqueWrite is the amount that the client must read within the timeout if its connection has
	// only Write, as a tls.Conn does. Such a write cannot be continued after a timeout.
	opaqueWrite = 16 << 10
)

// writeSlowly writes all of taken with blocking writes, for as long as the peer keeps reading.
func (o *output) writeSlowly(taken *backlog) error {
	for o.unfinished(taken) {
		if o.writeTimeout > 0 {
			_ = o.conn.SetWriteDeadline(time.Now().Add(o.writeTimeout))
		}
		n, err := o.writeSome(taken.chunks)
		taken.advance(n)
		o.progress(n)
		if err != nil {
			return err
		}
	}
	return nil
}

// writeSome waits until the connection takes more, and returns how many bytes of chunks that was.
func (o *output) writeSome(chunks [][]byte) (int, error) {
	switch c := o.conn.(type) {
	case *socket.TLS:
		return c.WriteSome(chunks)
	case sharedStream:
		return o.conn.Write(chunks[0])
	}
	if o.raw != nil {
		return socket.WriteSome(o.raw, chunks)
	}
	return o.conn.Write(chunks[0][:min(len(chunks[0]), opaqueWrite)])
}

// writeNow writes as much of taken as the connection takes without blocking. It leaves errors to drain.
func (o *output) writeNow(taken *backlog) {
	sent := 0
	if o.raw != nil {
		sent = socket.WriteNow(o.raw, taken.chunks)
	} else if encrypted, is := o.conn.(*socket.TLS); is {
		sent = encrypted.SealNow(taken.chunks)
	} else if stream, shared := o.conn.(sharedStream); shared {
		sent = stream.WriteNow(taken.chunks)
	}
	if taken.advance(sent); sent > 0 {
		o.progress(sent)
	}
}

// progress accounts for n written bytes, and wakes consumers and waiters once the backlog is low.
func (o *output) progress(n int) {
	o.written.Add(int64(n))
	o.writes.Add(1)
	left := o.size.Add(int64(-n))
	o.budget.count(o)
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

// room reports whether a delivery may be added. If not, resume is called when there is room again.
func (o *output) room() bool {
	if o.small() {
		return true
	}
	o.starved.Store(true)
	return o.small()
}

// roomForLarge reports whether a large message may be delivered. room allows every client one message, which for
// many clients is far beyond the budget. If the result is false, resume is called a little later.
func (o *output) roomForLarge() bool {
	const fewOutputs, pause = 4, 20 * time.Millisecond // a few slow clients must not hold up all others
	u := o.budget
	if u == nil || u.outputs.Load() <= fewOutputs || u.bytes.Load() < 2*u.size() {
		return true
	}
	if !o.deferred.Swap(true) {
		time.AfterFunc(pause, func() {
			o.deferred.Store(false)
			o.resume()
		})
	}
	return false
}

// small reports whether the backlog is below this output's limit.
func (o *output) small() bool {
	waits := int(o.size.Load())
	return waits < budgetStep || waits < o.budget.limit(outputHigh)
}

// drained returns nil if the backlog is small. Otherwise it returns a channel that is closed when the
// backlog is small again or the output closes.
func (o *output) drained() <-chan struct{} {
	if o.small() {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed || o.size.Load() <= min(outputLow, budgetStep) {
		return nil
	}
	w := make(chan struct{})
	o.waiters = append(o.waiters, w)
	return w
}

// fail closes the output after a write error. rest holds the wholly unwritten chunks.
func (o *output) fail(err error, rest [][]byte) {
	o.mu.Lock()
	o.unsent = append(o.unsent, rest...)
	o.closed = true // before the turn ends, or the next writer would go on after the lost bytes
	o.stopWriting()
	o.mu.Unlock()
	o.close()
	o.failed(err)
}

// stopWriting ends the writer's turn. REQUIRES mu.
func (o *output) stopWriting() {
	o.writing = false
	if o.ended != nil {
		close(o.ended)
		o.ended = nil
	}
}

// awaitWriter waits for the current writer to stop. If the output and the socket are closed, that does not
// take long, and unsent is complete afterwards.
func (o *output) awaitWriter() {
	o.mu.Lock()
	if !o.writing {
		o.mu.Unlock()
		return
	}
	if o.ended == nil {
		o.ended = make(chan struct{})
	}
	ended := o.ended
	o.mu.Unlock()
	<-ended
}

// close stops all writing and moves the waiting chunks to unsent.
func (o *output) close() {
	o.mu.Lock()
	o.closed = true
	o.unsent = append(o.unsent, o.waiting.abandon()...)
	waiters := o.waiters
	o.waiters = nil
	o.mu.Unlock()
	for _, w := range waiters {
		close(w)
	}
}

// sharedStream is a stream of a shared connection. Like a socket, it can be written without blocking.
type sharedStream interface{ WriteNow(buffers [][]byte) int }

// finish waits for the last writer, and leaves the budget. The output and its socket must be closed.
func (o *output) finish() {
	o.awaitWriter()
	o.budget.forget(o)
}

// takeUnsent removes and returns the chunks that were wholly unwritten at the close. REQUIRES mu.
func (o *output) takeUnsent() (chunks [][]byte) {
	chunks, o.unsent = o.unsent, nil
	return chunks
}
