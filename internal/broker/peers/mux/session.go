package mux

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"amqpd/internal/plumbing/socket"
)

// The kinds of frames.
const (
	frameOpen = iota + 1
	frameData
	frameAck
	frameClose
)

// Sizes in bytes. A receiver relies on maxData, minWindow and maxWindow, so they are part of the protocol.
const (
	headerSize = 1 + 8 + 4
	maxData    = 32 << 10  // in one frame
	batchSize  = 256 << 10 // data stops being added to a batch of this size
	directFrom = 16 << 10  // smaller writes are batched, to share a system call
	directMax  = 512 << 10 // in one write from a stream's own memory

	minWindow = 64 << 10
	maxWindow = 4 << 20
	// ackAfter is how much a reader consumes before it says so. It must be below minWindow.
	ackAfter = minWindow / 2
	// sharedBudget is what all streams together may have beyond minWindow. One stream gets at most
	// 1/budgetShare of what is left, so some is left for the next.
	sharedBudget = 64 << 20
	budgetShare  = 8
)

var errProtocol = errors.New("mux: invalid frame")

// session is one end of a connection. One goroutine reads it, and another writes it.
type session struct {
	conn   net.Conn
	accept func(net.Conn) // starts the handler of a new stream; nil on the side that dialled
	direct socket.Direct  // to conn

	mu       sync.Mutex         // guards the fields below, and those of all streams
	streams  map[uint64]*stream // the streams that neither side has closed
	last     uint64             // number of the latest stream
	batch    []byte             // frames for the next write
	turns    queue              // streams with data that wait for room in batch
	borrowed int                // the part of sharedBudget that is in use
	err      error              // why the session has ended
	sender   *stream            // the stream of the latest write
	busy     bool               // a goroutine is writing to conn
	writable sync.Cond          // batch is not empty and busy is false, or err is set

	// Scratch space for sendDirectly, which owns it while busy is set.
	frames  [][]byte
	headers []byte
}

func newSession(conn net.Conn) *session {
	s := &session{conn: conn, direct: socket.DirectTo(conn), streams: map[uint64]*stream{}}
	s.writable.L = &s.mu
	socket.LimitUnsent(conn, batchSize) // on a slow link, every stream would wait behind megabytes
	return s
}

// Serve runs handle in a new goroutine for each stream that the peer opens on conn, and closes the
// stream when handle returns. Serve returns when conn has ended and all handlers have returned.
func Serve(conn net.Conn, handle func(net.Conn)) {
	var handlers sync.WaitGroup
	s := newSession(conn)
	s.accept = func(stream net.Conn) {
		handlers.Go(func() {
			defer stream.Close()
			handle(stream)
		})
	}
	s.run()
	handlers.Wait()
}

// run reads and writes the connection until it ends.
func (s *session) run() {
	var writer sync.WaitGroup
	writer.Go(s.write)
	s.end(s.read())
	_ = s.conn.Close()
	writer.Wait()
}

// end ends all streams with err.
func (s *session) end(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return
	}
	if errors.Is(err, io.EOF) {
		err = io.EOF
	} else {
		// The cause is not wrapped, because a stream's user would take a timeout for its own deadline.
		err = fmt.Errorf("%w: %s", errLost, err.Error())
	}
	s.err = err
	for _, st := range s.streams {
		st.detach(err)
	}
	s.writable.Signal()
}

var errLost = errors.New("the connection between the nodes was lost")

// open starts a stream. It returns nil if the session has ended.
func (s *session) open() *stream {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return nil
	}
	s.last++
	s.send(frameOpen, s.last, 0)
	return s.add(s.last)
}

// add registers a new stream. REQUIRES mu.
func (s *session) add(id uint64) *stream {
	st := &stream{s: s, id: id}
	st.reader.L, st.writer.L = &s.mu, &s.mu
	s.streams[id] = st
	return st
}

// send adds a frame's header to the batch. It never waits. REQUIRES mu.
func (s *session) send(kind byte, id uint64, size int) {
	s.batch = appendHeader(s.batch, kind, id, size)
	s.writable.Signal()
}

func appendHeader(to []byte, kind byte, id uint64, size int) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(append(to, kind), id), uint32(size))
}

// sendDirectly sends the start of a stream's data from the caller's memory if the connection is idle, and
// returns the number of bytes taken. That saves a copy and a wake-up of the writer. Little data is left to the
// batch, unless no other stream is writing. REQUIRES mu, which it releases meanwhile.
func (s *session) sendDirectly(st *stream, buffers [][]byte) (taken int) {
	alone := s.sender == st
	if s.sender = st; !s.direct.Possible() || s.busy || len(s.batch) > 0 || len(buffers[0]) < directFrom && len(buffers) == 1 && !alone {
		return 0
	}
	frames, headers := s.frames[:0], s.headers[:0]
	room := max(min(st.window()-st.unacked, directMax), 0)
	for _, p := range buffers {
		for data := range slices.Chunk(p[:min(len(p), room-taken)], maxData) {
			headers = appendHeader(headers, frameData, st.id, len(data))
			frames = append(frames, headers[len(headers)-headerSize:], data)
			taken += len(data)
		}
	}
	if taken == 0 {
		return 0
	}
	st.setUnacked(st.unacked + taken)
	s.busy = true
	s.mu.Unlock()
	sent := s.direct.WriteNow(frames)
	s.mu.Lock()
	s.busy = false
	var rest []byte // goes before the frames that were added meanwhile
	for _, part := range frames {
		n := min(sent, len(part))
		rest, sent = append(rest, part[n:]...), sent-n
	}
	clear(frames)
	s.frames, s.headers = frames, headers
	if s.batch = slices.Insert(s.batch, 0, rest...); len(s.batch) > 0 {
		s.writable.Signal()
	}
	return taken
}

// fill adds the data of waiting streams to the batch, one frame per turn. REQUIRES mu.
func (s *session) fill() {
	for len(s.batch) < batchSize {
		st := s.turns.pop()
		if st == nil {
			return
		}
		n := min(len(st.sending), st.window()-st.unacked, maxData)
		if n <= 0 || st.err != nil {
			continue // an ack or the next Write gives it another turn
		}
		s.send(frameData, st.id, n)
		s.batch = append(s.batch, st.sending[:n]...)
		st.setUnacked(st.unacked + n)
		if st.sending = st.sending[n:]; len(st.sending) > 0 {
			s.turns.push(st)
		} else {
			st.writer.Broadcast()
		}
	}
}

// write is the writer goroutine. Each write takes what all streams added during the one before.
func (s *session) write() {
	var taken []byte
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.err == nil {
		if len(s.batch) == 0 || s.busy {
			s.writable.Wait()
			continue
		}
		taken, s.batch, s.busy = s.batch, taken[:0], true
		s.fill()
		s.mu.Unlock()
		if _, err := s.conn.Write(taken); err != nil {
			s.end(err)
			_ = s.conn.Close()
		}
		s.mu.Lock()
		s.busy = false
	}
}

// read handles the peer's frames until an error.
func (s *session) read() error {
	in := bufio.NewReaderSize(s.conn, batchSize)
	for {
		header, err := in.Peek(headerSize)
		if err != nil {
			return err
		}
		kind, id, size := header[0], binary.BigEndian.Uint64(header[1:]), binary.BigEndian.Uint32(header[9:])
		if size > maxWindow || kind == frameData && size > maxData {
			return errProtocol
		}
		length := headerSize
		if kind == frameData {
			length += int(size)
		}
		frame, err := in.Peek(length)
		if err != nil {
			return err
		}
		if !s.handle(kind, id, int(size), frame[headerSize:]) {
			return errProtocol
		}
		_, _ = in.Discard(length)
	}
}

// handle acts on one frame. It returns false if the frame is invalid.
func (s *session) handle(kind byte, id uint64, size int, data []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.streams[id]
	switch {
	case kind < frameOpen || kind > frameClose || s.err != nil:
		return false
	case kind == frameOpen:
		if s.accept == nil || id <= s.last {
			return false
		}
		s.last = id
		s.accept(s.add(id))
	case st == nil: // this side has closed the stream
	case kind == frameData:
		if st.received.size+size > maxWindow {
			return false
		}
		n := 0
		if st.received.size == 0 {
			n = copy(st.reading[st.filled:], data)
			st.filled += n
		}
		st.received.write(data[n:])
		st.reader.Broadcast()
	case kind == frameAck:
		if size > st.unacked {
			return false
		}
		st.setUnacked(st.unacked - size)
		s.turns.push(st)
		s.fill()
	default:
		st.detach(io.EOF)
	}
	return true
}

// queue is a first-in, first-out list of streams, each of which is in it at most once.
type queue struct{ first, last *stream }

func (q *queue) push(st *stream) {
	switch {
	case st.queued:
		return
	case q.first == nil:
		q.first = st
	default:
		q.last.next = st
	}
	q.last, st.queued = st, true
}

// pop returns nil if the queue is empty.
func (q *queue) pop() *stream {
	st := q.first
	if st != nil {
		q.first, st.next, st.queued = st.next, nil, false
	}
	if q.first == nil {
		q.last = nil
	}
	return st
}
