package forwardack

import (
	"time"

	"amqpd/broker/internal/forwardwire"
)

// An ack costs a write on one node and a wake-up on the other, which is a fifth of the CPU time of a small transient
// message. So when the sender says that an ack may be late, one covers the messages of holdTime.

const (
	// holdTime is the longest that an ack is held. It matches the delay of settlements.
	holdTime = 10 * time.Millisecond
	// An ack is held only if its batch follows another within holdGap, because the timer would cost a lone one more than it saves.
	holdGap = holdTime / 2
)

// heldAck is an ack that is ready, but not sent. It precedes those of all batches in Writer.due.
type heldAck struct {
	upTo     uint64      // 0 if there is none
	previous time.Time   // when the last acknowledged batch was added
	timer    *time.Timer // nil until it is first needed
}

// ackOrHold acknowledges the batches up to a, which are plain and ready. REQUIRES mu.
func (s *Writer) ackOrHold(a *Batch) {
	h := &s.held
	hold := a.Unhurried && a.added.Sub(h.previous) < holdGap
	first := h.upTo == 0
	h.upTo, h.previous = a.UpTo, a.added
	switch {
	case !hold:
		s.appendHeld()
	case h.timer == nil:
		h.timer = time.AfterFunc(holdTime, s.releaseHeld)
	case first:
		h.timer.Reset(holdTime)
	}
}

// appendHeld encodes the held ack, if there is one. REQUIRES mu.
func (s *Writer) appendHeld() {
	h := &s.held
	if h.upTo == 0 {
		return
	}
	s.append(forwardwire.AckUpTo, h.upTo, nil)
	h.upTo = 0
	if h.timer != nil {
		h.timer.Stop()
	}
}

// releaseHeld sends the held ack.
func (s *Writer) releaseHeld() {
	s.mu.Lock()
	s.appendHeld()
	s.mu.Unlock()
	s.out.Flush()
}
