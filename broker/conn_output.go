package broker

import (
	"math/bits"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"amqpd/internal/socket"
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

	mu      sync.Mutex
	backlog               // guarded by mu; frames are appended to the last chunk
	writing bool          // guarded by mu: a goroutine is the writer
	claimed bool          // guarded by mu: a goroutine waits in claim, and will write what is left
	closed  bool          // guarded by mu: nothing more is written
	unsent  [][]byte      // guarded by mu: chunks that were wholly unwritten at the close
	ended   chan struct{} // guarded by mu: closed when the writer stops; nil if no one waits
	waiters []chan struct{}
	dirtyBy *batch // guarded by mu: the batch that will flush this output
}

// tail returns the last chunk, with room for n more bytes. The caller appends to it and passes it to
// setTail. REQUIRES mu.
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
	c := buffers.Get(room)
	o.chunks = append(o.chunks, c)
	return c
}

// setTail stores the chunk from tail after frames were appended. REQUIRES mu.
func (o *output) setTail(c []byte) {
	k := len(o.chunks) - 1
	grown := len(c) - len(o.chunks[k])
	o.chunks[k] = c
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
	if o.writing || o.closed || len(o.chunks) == 0 {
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
	if len(o.chunks) == 0 || o.closed || o.claimed {
		o.stopWriting()
		return taken
	}
	taken, o.backlog = o.backlog, backlog{}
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
	o.unsent = append(o.unsent, o.abandon()...)
	waiters := o.waiters
	o.waiters = nil
	o.mu.Unlock()
	for _, w := range waiters {
		close(w)
	}
}

const (
	// The unwritten output of all clients together may take 1/budgetShare of the memory limit, or
	// budgetDefault bytes if there is no limit.
	budgetShare   = 8
	budgetDefault = 512 << 20
	// budgetStep is the precision, in bytes, with which each output is counted.
	budgetStep = 64 << 10
)

// outputBudget counts the unwritten output of all clients. While it is exceeded, connections with more
// than their share get no deliveries and are not read from.
type outputBudget struct {
	b       *Broker
	bytes   atomic.Int64
	outputs atomic.Int64 // number of outputs with counted bytes
}

// limit returns the backlog allowed for one client: high, or its share if the budget is exceeded.
func (u *outputBudget) limit(high int) int {
	if u == nil {
		return high
	}
	budget := u.size()
	if u.bytes.Load() < budget {
		return high
	}
	return min(high, max(int(budget/max(u.outputs.Load(), 1)), budgetStep))
}

func (u *outputBudget) size() int64 {
	if limit := u.b.Limits().Memory; limit > 0 {
		return int64(limit / budgetShare)
	}
	return budgetDefault
}

// count updates o's part of the total. Call it after every change of o.size.
func (u *outputBudget) count(o *output) {
	for u != nil {
		now, was := o.size.Load(), o.counted.Load()
		if near := now-was < budgetStep && was-now < budgetStep; near && (now > 0 || was == 0) {
			return
		}
		if o.counted.CompareAndSwap(was, now) {
			u.add(was, now)
		}
	}
}

// forget removes a closed output from the total.
func (u *outputBudget) forget(o *output) {
	if u != nil {
		u.add(o.counted.Swap(0), 0)
	}
}

func (u *outputBudget) add(was, now int64) {
	u.bytes.Add(now - was)
	switch {
	case was == 0 && now > 0:
		u.outputs.Add(1)
	case was > 0 && now == 0:
		u.outputs.Add(-1)
	}
}

// bufferPool recycles buffers in powers of two from 512 bytes to 16 MiB. They are used to read, and to collect
// output and messages for other nodes.
type bufferPool [maxBufferBits - minBufferBits + 1]sync.Pool // of pointers to the first byte, because a slice would need an allocation

const (
	minBufferBits = 9
	maxBufferBits = 24
)

// buffers is the process-wide pool.
var buffers bufferPool

// bufferClass returns the index of the pool for n bytes, or -1 if n is too small or too large for any.
func bufferClass(n int) int {
	class := bits.Len(uint(n-1)) - minBufferBits
	if n <= 0 || class < 0 || class > maxBufferBits-minBufferBits {
		return -1
	}
	return class
}

// Get returns an empty buffer with a capacity between n and 2n bytes. The caller owns it until Put.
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

// Spare is like Get, but returns nil instead of allocating.
func (p *bufferPool) Spare(n int) []byte {
	class := bufferClass(n)
	if class < 0 {
		return nil
	}
	b, _ := p[class].Get().(*byte)
	if b == nil {
		return nil
	}
	return unsafe.Slice(b, 1<<(class+minBufferBits))[:0]
}

// Put returns a buffer to the pool, after which it must not be used. A buffer of any other size is
// left to the garbage collector.
func (p *bufferPool) Put(b []byte) {
	if class := bufferClass(cap(b)); class >= 0 && cap(b) == 1<<(class+minBufferBits) {
		p[class].Put(unsafe.SliceData(b))
	}
}

// sharedStream is a stream of a shared connection. Like a socket, it can be written without blocking.
type sharedStream interface{ WriteNow(buffers [][]byte) int }
