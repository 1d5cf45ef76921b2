package mux

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"amqpd/internal/plumbing/budget"
)

// stream implements net.Conn. The session's mu guards its fields.
type stream struct {
	s  *session
	id uint64

	received buffer
	reading  []byte // the argument of a waiting Read, which gets data without a detour through received
	filled   int    // bytes in reading
	consumed int    // bytes that were read and not yet acknowledged
	reader   waiter

	writing bool   // a Write is in progress
	sending []byte // the rest of that Write's argument
	unacked int    // bytes that were sent and not yet acknowledged
	writer  waiter
	queued  bool    // the stream is in session.turns
	next    *stream // the next one there

	err error // what Read returns after the received data; nil while the stream is open
}

// window returns the limit for unacked. REQUIRES mu.
func (st *stream) window() int {
	return min(minWindow+max(budget.Fit(sharedBudget, 16)-st.s.borrowed, 0)/budgetShare, maxWindow)
}

// setUnacked sets unacked, and the stream's part of the shared budget. REQUIRES mu.
func (st *stream) setUnacked(n int) {
	st.s.borrowed += max(n-minWindow, 0) - max(st.unacked-minWindow, 0)
	st.unacked = n
}

// detach removes the stream from its session and wakes its users. REQUIRES mu.
func (st *stream) detach(err error) {
	delete(st.s.streams, st.id)
	st.setUnacked(0)
	st.err = err
	st.reader.Broadcast()
	st.writer.Broadcast()
}

// Read implements net.Conn. As on a socket, an expired deadline comes before available data.
func (st *stream) Read(p []byte) (int, error) {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	n := 0
	for n == 0 && st.received.size == 0 && st.err == nil && !st.reader.expired {
		if st.reading != nil { // another Read is waiting
			st.reader.Wait()
			continue
		}
		st.reading = p
		st.reader.Wait()
		n, st.reading, st.filled = st.filled, nil, 0
	}
	switch {
	case n > 0:
	case st.reader.expired:
		return 0, os.ErrDeadlineExceeded
	case st.received.size == 0:
		return 0, st.err
	}
	n += st.received.read(p[n:])
	if st.consumed += n; st.consumed >= ackAfter && st.err == nil {
		st.s.send(frameAck, st.id, st.consumed)
		st.consumed = 0
	}
	return n, nil
}

// Write implements net.Conn. It returns when p has been sent, or copied to the session's batches.
func (st *stream) Write(p []byte) (int, error) {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	for st.writing && st.writeError() == nil {
		st.writer.Wait()
	}
	if err := st.writeError(); err != nil {
		return 0, err
	}
	st.writing = true
	st.sending = p[st.s.sendDirectly(st, [][]byte{p}):]
	st.s.turns.push(st)
	st.s.fill()
	for len(st.sending) > 0 && st.writeError() == nil {
		st.writer.Wait()
	}
	n := len(p) - len(st.sending)
	st.writing, st.sending = false, nil
	st.writer.Broadcast()
	if n < len(p) {
		return n, st.writeError()
	}
	return n, nil
}

// WriteNow writes as much of the buffers as the stream takes without waiting, and returns that number of
// bytes. It leaves errors to the next Write.
func (st *stream) WriteNow(buffers [][]byte) (n int) {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	if st.writing || st.writeError() != nil {
		return 0
	}
	if n = st.s.sendDirectly(st, buffers); n > 0 {
		return n
	}
	for _, p := range buffers {
		st.sending = p
		st.s.turns.push(st)
		st.s.fill()
		if n += len(p) - len(st.sending); len(st.sending) > 0 {
			break
		}
	}
	st.sending = nil
	return n
}

// writeError returns the reason why nothing can be written, or nil. REQUIRES mu.
func (st *stream) writeError() error {
	switch {
	case errors.Is(st.err, io.EOF):
		return io.ErrClosedPipe
	case st.err == nil && st.writer.expired:
		return os.ErrDeadlineExceeded
	}
	return st.err
}

// Close implements net.Conn. What was written still reaches the peer.
func (st *stream) Close() error {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	if st.err == nil {
		st.s.send(frameClose, st.id, 0)
	}
	st.detach(net.ErrClosed)
	st.received = buffer{}
	st.reader.setDeadline(time.Time{})
	st.writer.setDeadline(time.Time{})
	return nil
}

// LocalAddr implements net.Conn.
func (st *stream) LocalAddr() net.Addr { return st.s.conn.LocalAddr() }

// RemoteAddr implements net.Conn.
func (st *stream) RemoteAddr() net.Addr { return st.s.conn.RemoteAddr() }

// SetDeadline implements net.Conn.
func (st *stream) SetDeadline(t time.Time) error {
	_ = st.SetReadDeadline(t)
	return st.SetWriteDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (st *stream) SetReadDeadline(t time.Time) error { return st.setDeadline(&st.reader, t) }

// SetWriteDeadline implements net.Conn.
func (st *stream) SetWriteDeadline(t time.Time) error { return st.setDeadline(&st.writer, t) }

func (st *stream) setDeadline(w *waiter, t time.Time) error {
	st.s.mu.Lock()
	defer st.s.mu.Unlock()
	if errors.Is(st.err, net.ErrClosed) {
		return st.err
	}
	w.setDeadline(t)
	return nil
}

// waiter is a condition variable with a deadline.
type waiter struct {
	sync.Cond
	timer   *time.Timer // nil unless the deadline is in the future
	expired bool
}

// setDeadline replaces the deadline. The zero time means none. REQUIRES L.
func (w *waiter) setDeadline(t time.Time) {
	if w.timer != nil {
		w.timer.Stop()
	}
	w.timer, w.expired = nil, false
	if t.IsZero() {
		return
	}
	left := time.Until(t)
	if left <= 0 {
		w.expired = true
		w.Broadcast()
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(left, func() {
		w.L.Lock()
		defer w.L.Unlock()
		if w.timer == timer { // the deadline was not replaced meanwhile
			w.timer, w.expired = nil, true
			w.Broadcast()
		}
	})
	w.timer = timer
}
