package transport

import (
	"amqpd/mirror"
	"amqpd/store"
)

// One goroutine sends for all queues, so it must not wait for the disk. A part stops at a message that is not in
// memory. Its queue then leaves the line until a store.Window has that message and the next ones.

// coldQueue is a queue whose messages come from the disk.
type coldQueue struct {
	window *store.Window // only write uses it
	next   turn          // when it is served after a read; guarded by Sender.mu while it waits
	waits  bool          // it is in no line; guarded by Sender.mu
}

// useWindow makes the window of a queue, if it has one, the current one.
func (s *Sender) useWindow(queue uint64) {
	s.current = nil
	if c := s.cold[queue]; c != nil {
		s.current = c.window
		s.current.Advance()
	}
}

// isReadable reports whether a message of the current queue can be read without the disk.
func (s *Sender) isReadable(pos store.Pos) bool { return s.store.Resident(pos) || s.current.Has(pos) }

// readAhead starts to read what the mirror gets next, if the last part has stopped for that or the next soon would.
// It returns the queue's turn. The caller holds the queue's lock.
func (s *Sender) readAhead(queue uint64, l *mirror.Leader, stopped bool, next turn) turn {
	c := s.cold[queue]
	if c == nil {
		c = &coldQueue{window: s.store.NewWindow()}
		s.cold[queue] = c
	}
	if w := c.window; stopped && !w.Filling() || w.Low() {
		w.Fill(l.Upcoming(s.node), stopped, func() {
			s.mu.Lock()
			if c.waits {
				c.waits = false
				s.giveTurn(queue, c.next)
			}
			s.mu.Unlock()
			s.Hurry()
		})
	}
	if !stopped {
		return next
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.window.Filled() {
		return next
	}
	c.next, c.waits = next, true
	return afterRead
}

// dropWindow drops the window of a queue, if it has one.
func (s *Sender) dropWindow(queue uint64) {
	if c := s.cold[queue]; c != nil {
		c.window.Close()
		delete(s.cold, queue)
	}
}
