package wire

import (
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"amqpd/internal/plumbing/socket"
	"amqpd/internal/protocol"
)

// The limits of an Input.
const (
	// ReadSmall is the size in bytes of a quiet connection's read buffer, and ReadLarge that of a
	// busy one. The buffer exceeds ReadLarge only while a single frame needs it.
	ReadSmall = 512
	ReadLarge = 256 << 10
	// shrinkAfter is the number of consecutive short reads after which the buffer shrinks.
	shrinkAfter = 16
	// readBehind is the most that is read into the buffer behind a codec's own space. It is enough to find the
	// place of the next large frame.
	readBehind = 1 << 10
	// readerTurn is how long a reader that always finds input works before it lets others run.
	readerTurn = 500 * time.Microsecond
	// floodRead is the size in bytes from which a read counts toward a turn.
	floodRead = 4 << 10
)

// Input collects input from a client or another node until a frame is complete.
type Input struct {
	buf        []byte
	end        int           // buf[:end] was read and not consumed
	lastRead   int           // bytes
	shortReads int           // in a row
	worked     time.Duration // on the input since the reader is last known to have waited
	budget     *intakeBudget // nil for input from another node

	// For a socket that is read directly; see lendWhileIdle.
	socket syscall.RawConn
	try    func(fd uintptr) bool // tryRead, bound once
	size   int                   // of buf, while that is nil
	err    error                 // of the last tryRead
	space  []byte                // filled before buf; see ReadDirect
}

// lendWhileIdle makes Read return an empty buffer to the pool while it waits, so that an idle client holds none,
// however busy it was before. That needs a plain TCP socket.
func (r *Input) lendWhileIdle(nc net.Conn) {
	if tcp, plain := nc.(*net.TCPConn); plain {
		r.socket, _ = tcp.SyscallConn() // nil after an error
		r.try = r.tryRead
	}
}

// tryRead reads without waiting, and returns false if the socket has nothing.
func (r *Input) tryRead(fd uintptr) bool {
	if r.buf == nil {
		r.buf = pooledBuffer(r.affordable(r.size))
	}
	for {
		switch n, err := r.receive(int(fd)); {
		case err == syscall.EINTR:
			continue
		case err == syscall.EAGAIN:
			r.worked = 0
			if r.end == 0 {
				Buffers.Put(r.buf)
				r.buf, r.size = nil, len(r.buf)
			}
			return false
		case err != nil:
			r.err = os.NewSyscallError("read", err)
		case n == 0:
			r.err = io.EOF
		default:
			r.lastRead = n
		}
		return true
	}
}

// receive makes the system call for tryRead.
func (r *Input) receive(fd int) (int, error) {
	if len(r.space) == 0 {
		return socket.Read(fd, r.buf[r.end:])
	}
	return socket.ReadBoth(fd, r.space, r.buf[:min(len(r.buf), readBehind)])
}

// ReadDirect is Read for a codec with an incomplete message. If that has a place for the next bytes, those go there
// instead.
func (r *Input) ReadDirect(from io.Reader, codec protocol.Codec) (input []byte, err error) {
	d, direct := codec.(protocol.DirectDecoder)
	if !direct || r.socket == nil || r.end > 0 {
		return r.Read(from)
	}
	r.space = d.Space()
	input, err = r.Read(from)
	d.Filled(min(r.lastRead, len(r.space)))
	r.space = nil
	return input, err
}

// awaitRecord returns the empty buffer to the pool until a connection with TLS has input.
func (r *Input) awaitRecord(from *socket.TLS) error {
	size := len(r.buf)
	Buffers.Put(r.buf)
	r.buf, r.lastRead = nil, 0
	err := from.Await(r.affordable(size))
	r.buf = pooledBuffer(r.affordable(size))
	return err
}

// affordable returns the size for an empty buffer that had size bytes.
func (r *Input) affordable(size int) int {
	if size > readScarce && r.budget.scarce() {
		return readScarce
	}
	return size
}

// stepTowards returns the room to make for a frame of need bytes, of which rest have arrived. A large frame gets its
// buffer in steps.
func (r *Input) stepTowards(need, rest int) int {
	if size := len(r.buf); size >= ReadLarge && rest < size {
		return min(need, size)
	}
	return min(need, max(claimAhead*rest, ReadLarge))
}

// pooledBuffer returns a buffer of size bytes. One for a single large frame is not rounded up for the pool.
func pooledBuffer(size int) []byte {
	if size > ReadLarge {
		return make([]byte, size)
	}
	return Buffers.Get(size)[:size]
}

// LastRead returns the number of bytes that the last read got.
func (r *Input) LastRead() int { return r.lastRead }

// NewInput returns a buffer that begins with size bytes.
func NewInput(size int) Input { return Input{buf: pooledBuffer(size)} }

// Read reads once and returns all unconsumed input, which is valid until Consume.
func (r *Input) Read(from io.Reader) (input []byte, err error) {
	if encrypted, is := from.(*socket.TLS); is && r.end == 0 {
		if err := r.awaitRecord(encrypted); err != nil {
			return nil, err
		}
	}
	if r.socket == nil {
		r.lastRead, err = from.Read(r.buf[r.end:])
	} else {
		r.lastRead, r.err = 0, nil
		if err = r.socket.Read(r.try); err == nil {
			err = r.err
		}
	}
	r.end += max(r.lastRead-len(r.space), 0)
	return r.buf[:r.end], err
}

// TakeTurns adds the time that the last input took, and yields at the end of a turn. Otherwise a few clients that
// flood the node would hold its processors for 10 ms each, while the sockets of the others go unnoticed. A short read
// is usually acknowledgements and does not count, so that consumers do not fall further behind.
func (r *Input) TakeTurns(took time.Duration) {
	if r.lastRead < floodRead {
		return
	}
	r.worked += took
	if r.worked >= readerTurn {
		r.worked = 0
		socket.Yield()
	}
}

// Gather lets input collect in the socket for a while. The raised low-water mark keeps each packet from waking the
// runtime's poller meanwhile.
func (r *Input) Gather(d time.Duration) {
	const mark = 32 << 10 // bytes
	r.setLowWater(mark)
	time.Sleep(d)
	r.setLowWater(1)
}

// setLowWater ignores errors, because it fails either both times or on a closed socket.
func (r *Input) setLowWater(bytes int) {
	if r.socket != nil {
		_ = r.socket.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVLOWAT, bytes) })
	}
}

// Consume drops the first used bytes and makes room for the next frame, whose size is need bytes,
// or unknown if need is 0.
func (r *Input) Consume(used, need int) {
	rest := r.buf[used:r.end]
	if size := r.nextSize(len(rest), need); size != len(r.buf) {
		defer Buffers.Put(r.buf)
		r.buf = pooledBuffer(size)
	} else if used == 0 {
		return
	}
	r.end = copy(r.buf, rest)
}

// nextSize grows the buffer for a large frame or after a read that filled it or nearly, and shrinks it
// after a large frame or many short reads. rest is the size of the unconsumed input.
func (r *Input) nextSize(rest, need int) int {
	size, least := len(r.buf), max(need, rest+1)
	r.shortReads++
	if r.lastRead >= size/8 {
		r.shortReads = 0
	}
	switch {
	case need > size:
		return need + ReadSmall // the start of the following frame shows whether to keep the memory
	case least <= size && size >= readScarce/8 && r.budget.scarce():
		if least > size/4 {
			return size
		}
		return min(size, max(2*least, readScarce))
	case size > ReadLarge && least <= ReadLarge:
		return ReadLarge
	case size < ReadLarge && (least > size || r.end == size || r.lastRead >= size*3/4):
		return min(size*8, ReadLarge)
	case least > size:
		return size * 2
	case r.shortReads >= shrinkAfter && size > ReadSmall && least <= size/8:
		r.shortReads = 0
		return max(size/8, ReadSmall)
	}
	return size
}
