package broker

import (
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"time"

	"amqpd/store"
)

// A node answers forwarded messages in their order, many at once. A queue that lacks a copy may confirm nothing
// for long, and must not hold up the others. So the answer to its messages is postponed under a ticket, and
// follows later. On the wire an answer is
//
//	number u64, kind and count u16, so many times u64

// The kinds of answers, with what their number and their list mean.
const (
	answerUpTo      = iota << 13 // all messages up to the number are done with; those in the list are refused
	answerPostponed              // the list has ranges of messages, first and last, that also wait for this ticket
	answerTaken                  // all copies have the messages of this ticket
	answerUnknown                // nobody can say whether the queue has them: they are refused

	answerCount = 1<<13 - 1 // the bits of the count
)

const (
	answerHead = 8 + 2 // bytes of an answer before its list
	answerList = 4096  // the longest list
	// postponeAfter is how long an answer waits for copies, in milliseconds: a little longer than a leader
	// does for a mirror that it can do without.
	postponeAfter = 2000
)

// dueAnswer is the answer to one batch, until it is certain.
type dueAnswer struct {
	upTo    uint64
	at      int64 // when the queues were told, unix ms
	patient bool  // see forwardPatient
	refused []uint64
	unknown []store.Range // refused, but not by their queue

	lsn     store.LSN
	waits   []queueWait
	remote  *remoteAcks // of nodes that messages had to go on to
	numbers []uint64    // of the messages, where remote is not nil
}

// queueWait is those messages of a batch that wait for the copies of one queue.
type queueWait struct {
	queue   uint64
	numbers []store.Range
	copies  *remoteAcks
	ticket  uint64 // once it is postponed
}

// answerer writes the answers of one intake. Its goroutine, run, owns what is not guarded.
type answerer struct {
	b     *Broker
	conn  net.Conn
	more  chan struct{} // one place: due was added to
	ended chan struct{} // closed when nothing more is read

	mu  sync.Mutex
	due []dueAnswer // guarded by mu: by number

	out       []byte
	tickets   uint64
	postponed map[uint64][]queueWait // by queue, oldest first
	slow      map[uint64]bool        // queues whose copies were late, until these answer again
}

func newAnswerer(b *Broker, conn net.Conn) *answerer {
	return &answerer{
		b: b, conn: conn, more: make(chan struct{}, 1), ended: make(chan struct{}),
		postponed: map[uint64][]queueWait{}, slow: map[uint64]bool{},
	}
}

// add has an answer sent behind all others.
func (s *answerer) add(a dueAnswer) {
	s.mu.Lock()
	s.due = append(s.due, a)
	s.mu.Unlock()
	select {
	case s.more <- struct{}{}:
	default:
	}
}

// run sends answers as they become certain.
func (s *answerer) run() {
	var look <-chan time.Time // nil: no ticket is open
	for s.send() {
		if look == nil && len(s.postponed) > 0 {
			look = time.After(forwardPause)
		}
		select {
		case <-s.ended:
			return
		case <-look:
			look = nil
			s.answerTickets()
		case <-s.more:
			if !s.answerDue() {
				return
			}
		}
	}
}

// answerDue answers all batches that there are; false: the connection is gone, or the broker stops.
func (s *answerer) answerDue() bool {
	s.mu.Lock()
	list := s.due
	s.due = nil
	s.mu.Unlock()
	for i := range list {
		a := &list[i]
		if !s.certain(a) && (!s.send() || !s.await(a)) {
			return false
		}
		s.doubt(a)
		if len(a.refused) > 0 || i+1 == len(list) || !s.certain(&list[i+1]) { // else the next one says it too
			s.conclude(a)
		}
	}
	return true
}

// certain tells whether an answer needs no waiting for.
func (s *answerer) certain(a *dueAnswer) bool {
	return a.remote == nil && len(a.waits) == 0 && a.lsn <= s.b.store.Durable()
}

// await returns when an answer may be given; false: never, because the broker stops.
func (s *answerer) await(a *dueAnswer) bool {
	s.b.awaitDurable(a.lsn)
	for _, w := range a.waits {
		switch {
		case a.patient && !s.inTime(a, w):
			w.ticket = s.postpone(w.numbers)
			s.postponed[w.queue], s.slow[w.queue] = append(s.postponed[w.queue], w), true
		case !s.b.awaitAnswers(w.copies):
			a.unknown = append(a.unknown, w.numbers...)
		}
	}
	if a.remote != nil {
		known := s.b.awaitAnswers(a.remote)
		for i, number := range a.numbers {
			if !known {
				a.unknown = appendSeq(a.unknown, number)
			} else if a.remote.turned(uint64(i)) {
				a.refused = append(a.refused, number)
			}
		}
	}
	return s.b.ending.Err() == nil // else the sender has them for the next leader
}

// inTime waits a little for the copies of a queue, unless they were late the last time, and tells whether that
// wait is over.
func (s *answerer) inTime(a *dueAnswer, w queueWait) bool {
	if !s.slow[w.queue] && !w.copies.over() {
		late := time.NewTimer(time.Duration(min(a.at-s.b.clock(), 0)+postponeAfter) * time.Millisecond)
		defer late.Stop()
		select {
		case <-w.copies.done:
		case <-late.C:
		case <-s.b.ending.Done():
		}
	}
	return w.copies.over()
}

// postpone gives out a ticket for messages.
func (s *answerer) postpone(numbers []store.Range) (ticket uint64) {
	s.tickets++
	for some := range slices.Chunk(numbers, answerList/2) {
		var list []uint64
		for _, r := range some {
			list = append(list, r.From, r.To)
		}
		s.append(answerPostponed, s.tickets, list)
	}
	return s.tickets
}

// answerTickets ends the tickets whose wait is over. A leader ends waits in their order, after forwardPatience
// at the latest.
func (s *answerer) answerTickets() {
	for queue, waits := range s.postponed {
		for ; len(waits) > 0 && waits[0].copies.over(); waits = waits[1:] {
			if waits[0].copies.absent.Load() {
				s.append(answerUnknown, waits[0].ticket, nil)
				continue
			}
			s.append(answerTaken, waits[0].ticket, nil)
			delete(s.slow, queue)
		}
		if s.postponed[queue] = waits; len(waits) == 0 {
			delete(s.postponed, queue)
		}
	}
}

// doubt refuses the messages of a batch that no queue has answered for. Their sender has to tell them from those
// of a full queue: it keeps a dead letter then.
func (s *answerer) doubt(a *dueAnswer) {
	if len(a.unknown) > 0 && a.patient {
		s.append(answerUnknown, s.postpone(a.unknown), nil)
		return
	}
	for _, r := range a.unknown {
		for n := r.From; n <= r.To; n++ {
			a.refused = append(a.refused, n)
		}
	}
}

// conclude answers up to the end of a batch, in pieces if much was refused.
func (s *answerer) conclude(a *dueAnswer) {
	slices.Sort(a.refused)
	refused := slices.Compact(a.refused)
	for ; len(refused) > answerList; refused = refused[answerList:] {
		s.append(answerUpTo, refused[answerList-1], refused[:answerList])
	}
	s.append(answerUpTo, a.upTo, refused)
}

func (s *answerer) append(kind uint16, number uint64, list []uint64) {
	s.out = binary.BigEndian.AppendUint64(s.out, number)
	s.out = binary.BigEndian.AppendUint16(s.out, kind|uint16(len(list)))
	for _, n := range list {
		s.out = binary.BigEndian.AppendUint64(s.out, n)
	}
}

// send writes what there is; false: the connection is gone.
func (s *answerer) send() bool {
	if len(s.out) == 0 {
		return true
	}
	_, err := s.conn.Write(s.out)
	s.out = s.out[:0]
	return err == nil
}
