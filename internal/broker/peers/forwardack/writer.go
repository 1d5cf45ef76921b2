package forwardack

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/store"
)

// lastAcksTimeout is how long a connection that must end waits for the acks that are already encoded. Without them the
// sender would resend messages that were accepted.
const lastAcksTimeout = 100 * time.Millisecond

// Log is the part of store.Store that a Writer waits for.
type Log interface {
	Durable() store.LSN
	Notify(l store.LSN, f func())
	Wait(l store.LSN)
}

// Writer writes the acks of one connection. Its goroutine owns the fields below due.
type Writer struct {
	ctx       context.Context
	log       Log
	awaitAcks func(*confirm.List) bool
	out       wire.Output
	more      chan struct{} // capacity 1; wakes the goroutine
	ended     chan struct{} // closed by Close
	running   sync.WaitGroup

	mu    sync.Mutex // taken before out.Mu
	taken bool       // guarded by mu: only the goroutine may write acks
	timed bool       // guarded by mu: a call of expire is scheduled
	due   []Batch    // guarded by mu: in order

	tickets   uint64
	postponed map[uint64][]QueueWait // by queue ID, oldest first
	slow      map[uint64]bool        // queues whose replicas were late and have not replied since
}

// Start returns a Writer, which closes conn when the sender should resend what has no ack. ctx ends when the node stops.
// awaitAcks blocks, with a timeout, and reports whether all outcomes are known.
func Start(ctx context.Context, conn net.Conn, log Log, awaitAcks func(*confirm.List) bool) *Writer {
	s := &Writer{
		ctx: ctx, log: log, awaitAcks: awaitAcks, more: make(chan struct{}, 1), ended: make(chan struct{}),
		postponed: map[uint64][]QueueWait{}, slow: map[uint64]bool{},
	}
	s.out.InitPeer(conn)
	s.running.Go(func() {
		s.run()
		s.out.Shutdown(lastAcksTimeout)
	})
	return s
}

// Close closes the connection and waits for the goroutine.
func (s *Writer) Close() {
	close(s.ended)
	s.running.Wait()
}

// Add queues the ack of a batch behind all earlier ones.
func (s *Writer) Add(a Batch) {
	a.added = time.Now()
	s.mu.Lock()
	s.due = append(s.due, a)
	s.mu.Unlock()
	if a.LSN > s.log.Durable() {
		s.log.Notify(a.LSN, s.Acknowledged)
	}
	s.Acknowledged()
}

// Acknowledged sends the acks that are ready, and never blocks. It implements confirm.Waiter.
func (s *Writer) Acknowledged() {
	defer s.out.Flush()
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for !s.taken && n < len(s.due) && s.due[n].isPlain() && s.ready(&s.due[n]) {
		n++
	}
	if n > 0 {
		s.append(forwardwire.AckUpTo, s.due[n-1].UpTo, nil)
		s.due = slices.Delete(s.due, 0, n)
	}
	switch {
	case len(s.due) == 0:
	case s.taken || !s.due[0].isPlain():
		s.wake()
	case !s.timed:
		s.timed = true
		time.AfterFunc(postponeEarly-time.Since(s.due[0].added), s.expire)
	}
}

// expire hands the batches that are waiting to the goroutine.
func (s *Writer) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.timed = false
	if len(s.due) > 0 {
		s.wake()
	}
}

func (s *Writer) wake() {
	select {
	case s.more <- struct{}{}:
	default:
	}
}

// ready reports whether an ack can be sent without waiting.
func (s *Writer) ready(a *Batch) bool {
	open := func(w QueueWait) bool { return !w.Replicas.Complete() || w.Replicas.Unknown.Load() }
	return len(a.PassedOn) == 0 && !slices.ContainsFunc(a.Waits, open) && a.LSN <= s.log.Durable()
}

func (s *Writer) append(kind uint16, number uint64, list []uint64) {
	s.out.Append(forwardwire.AckHead+8*len(list), func(b []byte) []byte { return forwardwire.AppendAck(b, kind, number, list) })
}
