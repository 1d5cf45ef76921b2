package forwardack

import (
	"testing"
	"time"

	"amqpd/broker/internal/forwardwire"
)

// withHeldAck runs f once the ack for the messages 2 and 3 is held.
func withHeldAck(t *testing.T, f func(s *sender)) {
	withSender(t, func(s *sender) {
		for number := range uint64(3) {
			s.writer.Add(Batch{UpTo: number + 1, Unhurried: true})
		}
		s.expect(0, ack(forwardwire.AckUpTo, 1))
		f(s)
	})
}

func TestHeld_OneAckForEachHoldTime(t *testing.T) {
	withHeldAck(t, func(s *sender) {
		time.AfterFunc(holdGap-1, func() { s.writer.Add(Batch{UpTo: 4, Unhurried: true}) })
		time.AfterFunc(holdTime-2, func() { s.writer.Add(Batch{UpTo: 5, Unhurried: true}) })
		s.expect(holdTime, ack(forwardwire.AckUpTo, 5))
		s.writer.Add(Batch{UpTo: 6, Unhurried: true})
		s.expect(holdTime, ack(forwardwire.AckUpTo, 6))
		s.writer.Add(Batch{UpTo: 7, Unhurried: true}) // after a pause
		s.expect(0, ack(forwardwire.AckUpTo, 7))
	})
}

func TestHeld_DelaysNoOtherAck(t *testing.T) {
	withHeldAck(t, func(s *sender) {
		s.writer.Add(Batch{UpTo: 4})
		s.expect(0, ack(forwardwire.AckUpTo, 4))
		time.AfterFunc(2*holdTime, func() { s.writer.Add(Batch{UpTo: 5}) })
		s.expect(2*holdTime, ack(forwardwire.AckUpTo, 5))
	})
}

// The sender closes a connection whose acks go backwards.
func TestHeld_PrecedesANack(t *testing.T) {
	withHeldAck(t, func(s *sender) {
		s.writer.Add(Batch{UpTo: 4, Refused: []uint64{4}, Unhurried: true})
		s.expect(0, ack(forwardwire.AckUpTo, 3), ack(forwardwire.AckUpTo, 4, 4))
	})
}

func TestHeld_DoesNotCoverWhatWaitsForReplicas(t *testing.T) {
	withHeldAck(t, func(s *sender) {
		replicas := s.replicate(Batch{UpTo: 4, Unhurried: true}, false)
		s.expect(holdTime, ack(forwardwire.AckUpTo, 3))
		replicas.End(1)
		s.expect(holdTime, ack(forwardwire.AckUpTo, 4))
	})
}

func TestHeld_IsSentBeforeTheConnectionEnds(t *testing.T) {
	withHeldAck(t, func(s *sender) {
		replicas := s.replicate(Batch{UpTo: 4}, true)
		replicas.Unknown.Store(true)
		replicas.End(1)
		s.expect(0, ack(forwardwire.AckUpTo, 3))
		s.expectEnd()
	})
}
