package wire

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"amqpd/internal/plumbing/socket"
)

// The limits of an output. Sizes are in bytes.
const (
	// OutputChunk is the size of an output buffer. outputSmall is the size of the first one, which is
	// all that a quiet connection needs.
	OutputChunk = 64 << 10
	outputSmall = 1 << 10
	// A connection's consumers pause when its unwritten output exceeds OutputHigh, and resume when it
	// falls below OutputLow.
	OutputHigh = 1 << 20
	OutputLow  = 256 << 10
	// inlineWrites limits the socket writes that a publisher's goroutine does for another connection.
	inlineWrites = 4
	// sizeStep is the number of bytes after which a run of messages is added to an output's size.
	sizeStep = 4 << 10
)

// Output is the sending half of a connection. Any goroutine may append frames: the connection's
// reader, a publisher that delivers to it, or the committer that confirms. The first one to flush
// becomes the writer.
//
// Frames collect in chunks, and the writer takes all chunks and writes them outside the lock. It first
// tries a non-blocking write in the caller's goroutine. The rest goes to a goroutine that lives only
// until the backlog is written.
type Output struct {
	conn net.Conn
	raw  syscall.RawConn // nil if the socket cannot be written directly, as with TLS
	// writeTimeout is how long the peer may read nothing while output is waiting. 0 means no limit.
	writeTimeout time.Duration

	// size is the number of unwritten bytes, including a write in progress. It grows under Mu and is
	// read without it.
	size atomic.Int64
	// counted is the part of size that budget has counted.
	counted atomic.Int64
	budget  *Budget // shared by all clients; nil means no limit
	// starved is set when a delivery was refused because the output was full. The writer that brings
	// size down to OutputLow clears it and calls resume.
	starved atomic.Bool
	// deferred is set while RoomForLarge has a call of resume scheduled.
	deferred atomic.Bool
	// resume wakes the connection's consumers.
	resume func()
	// failed is called once, after a write error.
	failed func(error)
	// onWrite is nil unless OnWrite has set it.
	onWrite func()
	// written counts the bytes written to the socket. Heartbeats use it to detect an idle connection.
	written atomic.Int64
	// writes counts socket writes, for views.
	writes atomic.Uint64
	// claimants orders the goroutines in Claim. It comes before Mu.
	claimants sync.Mutex

	// Mu also guards the state of the connection's channels, so that a frame and its bookkeeping need one lock.
	Mu      sync.Mutex
	waiting Backlog       // guarded by Mu; frames are appended to the last chunk
	writing bool          // guarded by Mu: a goroutine is the writer
	claimed bool          // guarded by Mu: a goroutine waits in Claim, and will write what is left
	closed  bool          // guarded by Mu: nothing more is written
	unsent  [][]byte      // guarded by Mu: chunks that were wholly unwritten at the close
	ended   chan struct{} // guarded by Mu: closed when the writer stops; nil if no one waits
	waiters []chan struct{}
	dirtyBy *Dirty // guarded by Mu: the list that will flush this output
	unsized int    // guarded by Mu: bytes from SetTailInRun that size lacks
}

// InitClient prepares a zero output for a client. resume is called when there is room again, and failed after a
// write error. u may be nil.
func (o *Output) InitClient(nc net.Conn, u *Budget, resume func(), failed func(error)) {
	o.conn, o.raw, o.writeTimeout = nc, socket.Raw(nc), ClientWriteTimeout
	o.budget, o.resume, o.failed = u, resume, failed
}

// InitPeer prepares a zero output for another node. It has no budget or timeout, and closes nc after a write error.
func (o *Output) InitPeer(nc net.Conn) {
	o.conn, o.raw = nc, socket.Raw(nc)
	o.resume, o.failed = func() {}, func(error) { _ = nc.Close() }
}

// OnWrite has f called before a flush writes, and after each write. Call it before the first.
func (o *Output) OnWrite(f func()) { o.onWrite = f }

func (o *Output) noteWrite() {
	if o.onWrite != nil {
		o.onWrite()
	}
}

// DisableTimeout lets the client stop reading for any time. Call it before the first write.
func (o *Output) DisableTimeout() { o.writeTimeout = 0 }

// Size returns the number of unwritten bytes.
func (o *Output) Size() int64 { return o.size.Load() }

// Written returns the number of bytes that the socket has taken.
func (o *Output) Written() int64 { return o.written.Load() }

// Writes returns the number of socket writes.
func (o *Output) Writes() uint64 { return o.writes.Load() }

// Closed reports whether nothing more is written. REQUIRES Mu.
func (o *Output) Closed() bool { return o.closed }

// Limit returns the backlog that the output may have: high bytes, or less while the budget is exceeded.
func (o *Output) Limit(high int) int { return o.budget.limit(high) }

// Tail returns the last chunk, with room for n more bytes. The caller appends to it and passes it to
// SetTail. REQUIRES Mu.
func (o *Output) Tail(n int) []byte {
	if k := len(o.waiting.chunks); k > 0 {
		if c := o.waiting.chunks[k-1]; len(c)+n <= cap(c) {
			return c
		}
	}
	return o.addChunk(n)
}

// addChunk is the slow path of Tail, which is small enough to be inlined without it.
//
//go:noinline
func (o *Output) addChunk(n int) []byte {
	room := max(n, OutputChunk)
	if len(o.waiting.chunks) == 0 && n <= outputSmall {
		room = outputSmall
	}
	c := Buffers.Get(room)
	o.waiting.chunks = append(o.waiting.chunks, c)
	return c
}

// SmallTail is like Tail, but the chunks grow with the backlog, because thousands of outputs may get a few
// messages at the same time. REQUIRES Mu.
func (o *Output) SmallTail(n int) []byte {
	if k := len(o.waiting.chunks); k == 0 || len(o.waiting.chunks[k-1])+n > cap(o.waiting.chunks[k-1]) {
		o.waiting.chunks = append(o.waiting.chunks, Buffers.Get(max(n, outputSmall, min(int(o.size.Load()), OutputChunk))))
	}
	return o.waiting.chunks[len(o.waiting.chunks)-1]
}

// SetTail stores the chunk from Tail after frames were appended. REQUIRES Mu.
func (o *Output) SetTail(c []byte) {
	o.SetTailInRun(c)
	o.EndRun()
}

// SetTailInRun is SetTail for one of many messages. It lets Size lag by less than sizeStep, which saves an atomic
// operation. The caller must call EndRun before it unlocks Mu.
func (o *Output) SetTailInRun(c []byte) {
	last := &o.waiting.chunks[len(o.waiting.chunks)-1]
	o.unsized += len(c) - len(*last)
	*last = c
	if o.unsized >= sizeStep {
		o.EndRun()
	}
}

// EndRun makes Size exact. REQUIRES Mu. If it were inlined, SetTailInRun would be too large for that.
//
//go:noinline
func (o *Output) EndRun() {
	if o.unsized == 0 {
		return
	}
	o.size.Add(int64(o.unsized))
	o.unsized = 0
	o.budget.count(o)
}

// Append adds the frames that f encodes, which should take at most n bytes.
func (o *Output) Append(n int, f func(b []byte) []byte) {
	o.Mu.Lock()
	if !o.closed {
		o.SetTail(f(o.Tail(n)))
	}
	o.Mu.Unlock()
}

// Flush writes the waiting output. If another goroutine is already the writer, it leaves the work to
// that one.
func (o *Output) Flush() {
	if o.size.Load() == 0 {
		return
	}
	o.noteWrite()
	o.Mu.Lock()
	if o.writing || o.closed || len(o.waiting.chunks) == 0 {
		o.Mu.Unlock()
		return
	}
	o.writing = true
	o.Mu.Unlock()
	var spare [][]byte
	for range inlineWrites {
		taken := o.take(spare)
		if taken.chunks == nil {
			return
		}
		spare = taken.chunks[:0]
		o.writeNow(&taken)
		if o.unfinished(&taken) {
			go o.drain(taken)
			return
		}
	}
	go o.drain(Backlog{})
}

// take removes and returns all waiting chunks. If there are none, or the turn is claimed, it ends
// the writer's turn and returns none. spare is nil or the emptied list of the last write, which saves the next an allocation.
func (o *Output) take(spare [][]byte) (taken Backlog) {
	const keptChunks = 4 // an idle connection keeps no longer list
	o.Mu.Lock()
	defer o.Mu.Unlock()
	if o.waiting.chunks == nil && cap(spare) <= keptChunks {
		o.waiting.chunks = spare
	}
	if len(o.waiting.chunks) == 0 || o.closed || o.claimed {
		o.stopWriting()
		return taken
	}
	taken, o.waiting = o.waiting, Backlog{}
	return taken
}

// unfinished reports whether the socket has yet to take some of what the writer has taken.
func (o *Output) unfinished(taken *Backlog) bool {
	encrypted, is := o.conn.(*socket.TLS)
	return len(taken.chunks) > 0 || is && encrypted.Pending()
}

// drain is the writer goroutine. It writes taken and then all further output, with blocking writes.
func (o *Output) drain(taken Backlog) {
	for {
		if err := o.writeSlowly(&taken); err != nil {
			o.fail(err, taken.abandon())
			return
		}
		_ = o.conn.SetWriteDeadline(time.Time{}) // the deadline must not affect writeNow
		if taken = o.take(nil); taken.chunks == nil {
			return
		}
	}
}

const (
	// ClientWriteTimeout is the writeTimeout of a client connection.
	ClientWriteTimeout = 30 * time.Second
	// opaqueWrite is the amount that the client must read within the timeout if its connection has
	// only Write, as a tls.Conn does. Such a write cannot be continued after a timeout.
	opaqueWrite = 16 << 10
)

// writeSlowly writes all of taken with blocking writes, for as long as the peer keeps reading.
func (o *Output) writeSlowly(taken *Backlog) error {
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
func (o *Output) writeSome(chunks [][]byte) (int, error) {
	switch c := o.conn.(type) {
	case *socket.TLS:
		return c.WriteSome(chunks)
	case SharedStream:
		return o.conn.Write(chunks[0])
	}
	if o.raw != nil {
		return socket.WriteSome(o.raw, chunks)
	}
	return o.conn.Write(chunks[0][:min(len(chunks[0]), opaqueWrite)])
}

// writeNow writes as much of taken as the connection takes without blocking. It leaves errors to drain.
func (o *Output) writeNow(taken *Backlog) {
	sent := 0
	if o.raw != nil {
		sent = socket.WriteNow(o.raw, taken.chunks)
	} else if encrypted, is := o.conn.(*socket.TLS); is {
		sent = encrypted.SealNow(taken.chunks)
	} else if stream, shared := o.conn.(SharedStream); shared {
		sent = stream.WriteNow(taken.chunks)
	}
	taken.advance(sent)
	if sent > 0 {
		o.progress(sent)
	}
}

// progress accounts for n written bytes, and wakes consumers and waiters once the backlog is low.
func (o *Output) progress(n int) {
	o.written.Add(int64(n))
	o.writes.Add(1)
	left := o.size.Add(int64(-n))
	o.budget.count(o)
	o.noteWrite()
	if left > OutputLow {
		return
	}
	if o.starved.Load() && o.starved.Swap(false) {
		o.resume()
	}
	o.Mu.Lock()
	waiters := o.waiters
	o.waiters = nil
	o.Mu.Unlock()
	for _, w := range waiters {
		close(w)
	}
}

// Room reports whether a delivery may be added. If not, resume is called when there is room again.
func (o *Output) Room() bool {
	if o.small() {
		return true
	}
	o.starved.Store(true)
	return o.small()
}

// RoomForLarge reports whether a large message may be delivered. Room allows every client one message, which for
// many clients is far beyond the budget. If the result is false, resume is called a little later.
func (o *Output) RoomForLarge() bool {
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
func (o *Output) small() bool {
	waits := int(o.size.Load())
	return waits < BudgetStep || waits < o.budget.limit(OutputHigh)
}

// Drained returns nil if the backlog is small. Otherwise it returns a channel that is closed when the
// backlog is small again or the output closes.
func (o *Output) Drained() <-chan struct{} {
	if o.small() {
		return nil
	}
	o.Mu.Lock()
	defer o.Mu.Unlock()
	if o.closed || o.size.Load() <= min(OutputLow, BudgetStep) {
		return nil
	}
	w := make(chan struct{})
	o.waiters = append(o.waiters, w)
	return w
}

// AwaitDrained waits for a result of Drained, until stop is closed or the timeout has passed.
func AwaitDrained(drained, stop <-chan struct{}, timeout time.Duration) {
	if drained == nil {
		return
	}
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-drained:
	case <-t.C:
	case <-stop:
	}
}

// fail closes the output after a write error. rest holds the wholly unwritten chunks.
func (o *Output) fail(err error, rest [][]byte) {
	o.Mu.Lock()
	o.unsent = append(o.unsent, rest...)
	o.closed = true // before the turn ends, or the next writer would go on after the lost bytes
	o.stopWriting()
	o.Mu.Unlock()
	o.Close()
	o.failed(err)
}

// stopWriting ends the writer's turn. REQUIRES Mu.
func (o *Output) stopWriting() {
	o.writing = false
	if o.ended != nil {
		close(o.ended)
		o.ended = nil
	}
}

// awaitWriter waits for the current writer to stop. If the output and the socket are closed, that does not
// take long, and unsent is complete afterwards.
func (o *Output) awaitWriter() {
	o.Mu.Lock()
	if !o.writing {
		o.Mu.Unlock()
		return
	}
	if o.ended == nil {
		o.ended = make(chan struct{})
	}
	ended := o.ended
	o.Mu.Unlock()
	<-ended
}

// Close stops all writing and moves the waiting chunks to unsent.
func (o *Output) Close() {
	o.Mu.Lock()
	o.closed = true
	o.unsent = append(o.unsent, o.waiting.abandon()...)
	waiters := o.waiters
	o.waiters = nil
	o.Mu.Unlock()
	for _, w := range waiters {
		close(w)
	}
}

// SharedStream is a stream of a shared connection. Like a socket, it can be written without blocking.
type SharedStream interface{ WriteNow(buffers [][]byte) int }

// Finish waits for the last writer, and leaves the budget. The output and its socket must be closed.
func (o *Output) Finish() {
	o.awaitWriter()
	o.budget.forget(o)
}

// Shutdown writes what is waiting, for at most timeout, and then closes and finishes the output and its socket.
func (o *Output) Shutdown(timeout time.Duration) {
	late := time.AfterFunc(timeout, func() { _ = o.conn.Close() })
	defer late.Stop()
	o.Flush()
	o.awaitWriter()
	o.Close()
	_ = o.conn.Close()
	o.Finish()
}

// TakeUnsent removes and returns the chunks that were wholly unwritten at the close. REQUIRES Mu.
func (o *Output) TakeUnsent() (chunks [][]byte) {
	chunks, o.unsent = o.unsent, nil
	return chunks
}
