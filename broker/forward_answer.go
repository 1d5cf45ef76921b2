package broker

import (
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"time"

	"amqpd/broker/internal/confirm"
	"amqpd/broker/internal/forwardwire"
	"amqpd/broker/internal/seqrange"
	"amqpd/store"
)

// A node acknowledges forwarded messages in order, many with one ack. A queue with too few replicas
// may confirm nothing for a long time and must not hold up other queues, so the ack for its messages
// is postponed under a ticket and follows later.

const (
	// postponeAfter is how long an ack waits for replicas before it is postponed, in milliseconds. It
	// is a little longer than a leader waits for a replica that it can do without.
	postponeAfter = 2000
	// postponeEarly replaces postponeAfter while the acks of other messages are held up. It is not
	// used otherwise, because the sender keeps only a limited amount of postponed messages.
	postponeEarly = 50
)

// pendingAck is the ack for one batch, until it can be sent.
type pendingAck struct {
	upTo     uint64
	size     int   // number of messages
	at       int64 // when the queues took the batch, in unix ms
	lateAcks bool  // see forwardwire.LateAcks
	refused  []uint64
	unknown  []store.Range // nacked because their outcome is unknown

	lsn      store.LSN
	waits    []queueWait
	passedOn []passedOn
}

// passedOn is a received message that was forwarded to yet another node, because its queue has moved.
type passedOn struct {
	msg    int // index in its batch
	number uint64
	acks   *confirm.List
}

// isHeldUp reports whether some messages of the batch wait for no replica, or no longer.
func (a *pendingAck) isHeldUp() bool {
	waiting := len(a.passedOn)
	for _, w := range a.waits {
		if w.replicas.Complete() {
			continue
		}
		for _, r := range w.numbers {
			waiting += int(r.To - r.From + 1)
		}
	}
	return waiting < a.size
}

// queueWait is the part of a batch that waits for the replicas of one queue.
type queueWait struct {
	queue    uint64
	numbers  []store.Range
	replicas *confirm.Acks
	ticket   uint64 // set once it is postponed
	stamped  bool   // the next leader recognises the messages if it has them
}

// needsResend reports whether the wait has failed because this node lost the queue. The connection is
// closed then, and the sender resends the messages to the next leader instead of nacking them.
func (w *queueWait) needsResend() bool {
	return w.stamped && w.replicas.Unknown.Load() && w.replicas.To.(*localQueue).deposed()
}

// ackWriter writes the acks of one receiver. Its goroutine, run, owns all fields that are not guarded.
type ackWriter struct {
	b     *Broker
	conn  net.Conn
	more  chan struct{} // capacity 1; signals that due has grown
	ended chan struct{} // closed when the receiver has stopped reading

	mu  sync.Mutex
	due []pendingAck // guarded by mu: in order

	out       []byte
	tickets   uint64
	postponed map[uint64][]queueWait // by queue ID, oldest first
	slow      map[uint64]bool        // queues whose replicas were late and have not replied since
}

func newAckWriter(b *Broker, conn net.Conn) *ackWriter {
	return &ackWriter{
		b: b, conn: conn, more: make(chan struct{}, 1), ended: make(chan struct{}),
		postponed: map[uint64][]queueWait{}, slow: map[uint64]bool{},
	}
}

// add queues an ack behind all earlier ones.
func (s *ackWriter) add(a pendingAck) {
	s.mu.Lock()
	s.due = append(s.due, a)
	s.mu.Unlock()
	select {
	case s.more <- struct{}{}:
	default:
	}
}

// run sends acks as they become ready.
func (s *ackWriter) run() {
	defer s.conn.Close()      // ends the receiver too, so that the sender resends
	var look <-chan time.Time // nil while no ticket is open
	for s.send() {
		if look == nil && len(s.postponed) > 0 {
			look = time.After(forwardPoll)
		}
		select {
		case <-s.ended:
			return
		case <-look:
			look = nil
			if !s.ackTickets() {
				return
			}
		case <-s.more:
			if !s.ackDue() {
				return
			}
		}
	}
}

// ackDue acknowledges all queued batches. It returns false if the connection must end.
func (s *ackWriter) ackDue() bool {
	s.mu.Lock()
	list := s.due
	s.due = nil
	s.mu.Unlock()
	for i := range list {
		a := &list[i]
		if !s.ready(a) && (!s.send() || !s.await(list[i:])) {
			return false
		}
		s.nackUnknown(a)
		if len(a.refused) > 0 || i+1 == len(list) || !s.ready(&list[i+1]) { // otherwise the next ack covers this one
			s.conclude(a)
		}
	}
	return true
}

// ready reports whether an ack can be sent without waiting.
func (s *ackWriter) ready(a *pendingAck) bool {
	open := func(w queueWait) bool { return !w.replicas.Complete() || w.replicas.Unknown.Load() }
	return len(a.passedOn) == 0 && !slices.ContainsFunc(a.waits, open) && a.lsn <= s.b.store.Durable()
}

// await blocks until the first ack of list can be sent. It returns false if the connection must end.
func (s *ackWriter) await(list []pendingAck) bool {
	a := &list[0]
	s.b.awaitDurable(a.lsn)
	for _, w := range a.waits {
		switch {
		case a.lateAcks && !s.inTime(list, w):
			w.ticket = s.postpone(w.numbers)
			s.postponed[w.queue], s.slow[w.queue] = append(s.postponed[w.queue], w), true
		case s.b.awaitAcks(w.replicas, nil):
		case w.needsResend():
			return false
		default:
			a.unknown = append(a.unknown, w.numbers...)
		}
	}
	for _, m := range a.passedOn {
		if !s.b.awaitAll(m.acks, nil) {
			a.unknown = seqrange.Append(a.unknown, m.number)
		} else if m.acks.Refused(m.msg) {
			a.refused = append(a.refused, m.number)
		}
	}
	return s.b.node.Context().Err() == nil // without an ack the sender keeps them for the next leader
}

// inTime waits for the replicas of one queue in the batch list[0], until its ack should be postponed. It
// reports whether they have replied. It does not wait if they were late last time.
func (s *ackWriter) inTime(list []pendingAck, w queueWait) bool {
	if s.slow[w.queue] || w.replicas.Complete() {
		return w.replicas.Complete()
	}
	waited := max(s.b.clock()-list[0].at, 0)
	for waited < postponeEarly || waited < postponeAfter && !s.holdsUpOthers(list) {
		pause := max(postponeEarly-waited, forwardPoll.Milliseconds())
		select {
		case <-w.replicas.Done:
			return true
		case <-time.After(time.Duration(pause) * time.Millisecond):
			waited += pause
		case <-s.b.node.Context().Done():
			return false
		}
	}
	return w.replicas.Complete()
}

// holdsUpOthers reports whether list, or the acks that were queued since, cover a message that only
// waits for its turn.
func (s *ackWriter) holdsUpOthers(list []pendingAck) bool {
	heldUp := func(a pendingAck) bool { return a.isHeldUp() }
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(list, heldUp) || slices.ContainsFunc(s.due, heldUp)
}

// postpone issues a ticket for the given messages.
func (s *ackWriter) postpone(numbers []store.Range) (ticket uint64) {
	s.tickets++
	for some := range slices.Chunk(numbers, forwardwire.AckListMax/2) {
		var list []uint64
		for _, r := range some {
			list = append(list, r.From, r.To)
		}
		s.append(forwardwire.AckPostponed, s.tickets, list)
	}
	return s.tickets
}

// ackTickets sends the result of each ticket whose wait is over. A leader completes waits in order,
// after remoteTimeout at the latest. It returns false if the connection must end.
func (s *ackWriter) ackTickets() bool {
	for queue, waits := range s.postponed {
		for ; len(waits) > 0 && waits[0].replicas.Complete(); waits = waits[1:] {
			if waits[0].needsResend() {
				return false
			}
			if waits[0].replicas.Unknown.Load() {
				s.append(forwardwire.AckUnknown, waits[0].ticket, nil)
				continue
			}
			s.append(forwardwire.AckReplicated, waits[0].ticket, nil)
			delete(s.slow, queue)
		}
		if s.postponed[queue] = waits; len(waits) == 0 {
			delete(s.postponed, queue)
		}
	}
	return true
}

// nackUnknown nacks the messages of a batch whose outcome is unknown. The sender must tell these from
// messages that a full queue rejected, because it retries a dead letter in this case.
func (s *ackWriter) nackUnknown(a *pendingAck) {
	if len(a.unknown) > 0 && a.lateAcks {
		s.append(forwardwire.AckUnknown, s.postpone(a.unknown), nil)
		return
	}
	for _, r := range a.unknown {
		for n := r.From; n <= r.To; n++ {
			a.refused = append(a.refused, n)
		}
	}
}

// conclude acknowledges up to the end of a batch, with several acks if the list of nacks is long.
func (s *ackWriter) conclude(a *pendingAck) {
	slices.Sort(a.refused)
	refused := slices.Compact(a.refused)
	for ; len(refused) > forwardwire.AckListMax; refused = refused[forwardwire.AckListMax:] {
		s.append(forwardwire.AckUpTo, refused[forwardwire.AckListMax-1], refused[:forwardwire.AckListMax])
	}
	s.append(forwardwire.AckUpTo, a.upTo, refused)
}

func (s *ackWriter) append(kind uint16, number uint64, list []uint64) {
	s.out = binary.BigEndian.AppendUint64(s.out, number)
	s.out = binary.BigEndian.AppendUint16(s.out, kind|uint16(len(list)))
	for _, n := range list {
		s.out = binary.BigEndian.AppendUint64(s.out, n)
	}
}

// send writes the encoded acks. It returns false if the connection has failed.
func (s *ackWriter) send() bool {
	if len(s.out) == 0 {
		return true
	}
	_, err := s.conn.Write(s.out)
	s.out = s.out[:0]
	return err == nil
}
