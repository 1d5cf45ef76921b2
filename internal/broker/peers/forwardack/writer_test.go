package forwardack

import (
	"bytes"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/store"
)

// sender is the other end of a Writer, and its Log, which syncs or fails once.
type sender struct {
	t       *testing.T
	writer  *Writer
	conn    net.Conn
	durable atomic.Uint64
	over    chan struct{}
}

func (s *sender) Durable() store.LSN { return store.LSN(s.durable.Load()) }

func (s *sender) Wait(l store.LSN) {
	if l > s.Durable() {
		<-s.over
	}
}

func (s *sender) Notify(l store.LSN, f func()) {
	go func() {
		s.Wait(l)
		f()
	}()
}

func withSender(t *testing.T, f func(s *sender)) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		s := &sender{t: t, conn: far, over: make(chan struct{})}
		s.writer = Start(t.Context(), near, s, func(l *confirm.List) bool {
			<-l.Acks.Done
			return !l.Unknown()
		})
		t.Cleanup(s.writer.Close)
		f(s)
	})
}

// replicate adds the rest of a batch whose only message waits for replicas. With stamped, a failure is a lost queue.
func (s *sender) replicate(b Batch, stamped bool) *confirm.Acks {
	replicas := confirm.NewAcks(nil)
	replicas.Waiter = s.writer
	b.Size = 1
	b.Waits = []QueueWait{{
		Numbers: []store.Range{{From: b.UpTo, To: b.UpTo}}, Replicas: replicas, Stamped: stamped, Deposed: func() bool { return true },
	}}
	s.writer.Add(b)
	return replicas
}

func ack(kind uint16, number uint64, list ...uint64) []byte {
	return forwardwire.AppendAck(nil, kind, number, list)
}

// expect checks the next acks, and how long they take.
func (s *sender) expect(after time.Duration, acks ...[]byte) {
	s.t.Helper()
	want, began := slices.Concat(acks...), time.Now()
	got := make([]byte, len(want))
	_, err := io.ReadFull(s.conn, got)
	took := time.Since(began)
	if err != nil || took != after || !bytes.Equal(got, want) {
		s.t.Errorf("got %x after %v, want %x after %v; error %v", got, took, want, after, err)
	}
}

func (s *sender) expectEnd() {
	s.t.Helper()
	got, err := io.ReadAll(s.conn)
	if err != nil || len(got) > 0 {
		s.t.Errorf("got %x before the end; error %v", got, err)
	}
}

func TestAckWaitsForDiskAndReplicas(t *testing.T) {
	times := []time.Duration{time.Millisecond, 2 * time.Millisecond, postponeEarly, time.Second}
	for _, disk := range times {
		for _, network := range times {
			withSender(t, func(s *sender) {
				replicas := s.replicate(Batch{UpTo: 1, LSN: 1}, false)
				time.AfterFunc(network, func() { replicas.End(1) })
				time.AfterFunc(disk, func() {
					s.durable.Store(1)
					close(s.over)
				})
				s.expect(max(disk, network), ack(forwardwire.AckUpTo, 1))
			})
		}
	}
}

// One ack covers the batches that their replicas have, but not one whose outcome is unknown.
func TestReplicatedBatchesShareAnAck(t *testing.T) {
	withSender(t, func(s *sender) {
		first := s.replicate(Batch{UpTo: 1}, false)
		for n := uint64(2); n <= 4; n++ {
			replicas := s.replicate(Batch{UpTo: n}, false)
			replicas.Unknown.Store(n == 4)
			replicas.End(1)
		}
		first.End(1)
		s.expect(0, ack(forwardwire.AckUpTo, 3), ack(forwardwire.AckPostponed, 1, 4, 4), ack(forwardwire.AckUnknown, 1), ack(forwardwire.AckUpTo, 4))
	})
}

func TestPostponesEarlyOnlyForOthers(t *testing.T) {
	withSender(t, func(s *sender) {
		s.replicate(Batch{UpTo: 1}, false)
		s.expect(postponeAfter, ack(forwardwire.AckPostponed, 1, 1, 1), ack(forwardwire.AckUpTo, 1))
	})
	withSender(t, func(s *sender) {
		replicas := s.replicate(Batch{UpTo: 1}, false)
		s.writer.Add(Batch{UpTo: 2, Size: 1})
		s.expect(postponeEarly, ack(forwardwire.AckPostponed, 1, 1, 1), ack(forwardwire.AckUpTo, 2))
		s.replicate(Batch{UpTo: 3}, false)
		s.expect(0, ack(forwardwire.AckPostponed, 2, 3, 3), ack(forwardwire.AckUpTo, 3))
		replicas.End(1)
		s.expect(pollInterval, ack(forwardwire.AckReplicated, 1))
	})
}

func TestNoAckOvertakesALostQueue(t *testing.T) {
	withSender(t, func(s *sender) {
		replicas := s.replicate(Batch{UpTo: 1}, true)
		time.Sleep(time.Second) // the goroutine has taken the batch
		s.writer.Add(Batch{UpTo: 2})
		replicas.Unknown.Store(true)
		replicas.End(1)
		s.expectEnd()
	})
}

func TestNoAckAfterTheStoreHasFailed(t *testing.T) {
	withSender(t, func(s *sender) {
		s.writer.Add(Batch{UpTo: 1, Size: 1, LSN: 1})
		close(s.over)
		s.expectEnd()
	})
}

func TestEarlierAcksPrecedeTheEnd(t *testing.T) {
	for _, pause := range []time.Duration{lastAcksTimeout / 2, 2 * lastAcksTimeout} {
		withSender(t, func(s *sender) {
			s.writer.Add(Batch{UpTo: 1})
			replicas := s.replicate(Batch{UpTo: 2}, true)
			replicas.Unknown.Store(true)
			replicas.End(1)
			time.Sleep(pause)
			if pause < lastAcksTimeout {
				s.expect(0, ack(forwardwire.AckUpTo, 1))
			}
			s.expectEnd()
		})
	}
}

func TestSlowQueuesAreBounded(t *testing.T) {
	s := &Writer{slow: map[uint64]bool{}, postponed: map[uint64][]QueueWait{0: {{Replicas: confirm.NewAcks(nil)}}}}
	for queue := range uint64(maxSlow + 2) {
		s.slow[queue] = true
	}
	s.ackTickets()
	if len(s.slow) != 1 || !s.slow[0] {
		t.Errorf("%d queues count as slow, and one has a ticket", len(s.slow))
	}
}
