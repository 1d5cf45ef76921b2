package transport

import "amqpd/internal/plumbing/fair"

// A mirror whose disk is slower than the leader's would collect megabytes in its socket and its log, and a small
// message would wait behind them. So a busy queue gets no turn while the Sender's window is full.

const (
	// windowTarget is longer than the time at the leader's own disk, so that an equal mirror is not held back.
	windowTarget = fair.Target * 3 / 2
	// windowScan is the number of ready queues among which one is sought that may send.
	windowScan = 64
)

// nextReady reports whether a ready queue may send, and moves it to the front of the line. The caller holds mu.
func (s *Sender) nextReady() bool {
	for i, queue := range s.ready[:min(len(s.ready), windowScan)] {
		if s.window.Open(queue) {
			copy(s.ready[1:], s.ready[:i])
			s.ready[0] = queue
			return true
		}
		s.windowFull = true
	}
	return false
}
