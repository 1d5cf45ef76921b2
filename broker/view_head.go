package broker

import (
	"time"

	"amqpd/amqp"
	"amqpd/message"
	"amqpd/store"
)

// head is what is known of the first message of a queue: its number, 0 for nothing, and
// its timestamp property.
type head struct {
	seq     uint64
	seconds uint64
	has     bool
}

// Heads reads the timestamps of the first messages of queues for one answer. A message is
// read once, as long as it is the first; and where very many are to be read, those that
// take longer than headTime together are left to the next answers. So a list of 50,000
// queues that stand still reads nothing. It belongs to one goroutine.
type Heads struct {
	b    *Broker
	left time.Duration
}

// headTime is how long one answer may read first messages.
const headTime = 250 * time.Millisecond

// Heads returns a reader for one answer.
func (b *Broker) Heads() *Heads { return &Heads{b, headTime} }

// Timestamp is the timestamp property, in seconds since 1970, of the first message of a
// queue, be it ready or with a consumer; false where there is no such message or property,
// or where it is not known yet.
func (h *Heads) Timestamp(vhost, name string) (seconds uint64, ok bool) {
	q := h.b.queue(vhost, name)
	if q == nil {
		return 0, false
	}
	first, pos := q.first(h.left > 0)
	if pos != 0 {
		began := time.Now()
		first = q.readHead(first.seq, pos)
		h.left -= time.Since(began)
	}
	return first.seconds, first.has
}

// Late tells whether the time is over, so that what is not known is left to the next answers.
func (h *Heads) Late() bool { return h.left <= 0 }

// HeadTimestamp is [Heads.Timestamp] of one queue.
func (b *Broker) HeadTimestamp(vhost, name string) (seconds uint64, ok bool) {
	return b.Heads().Timestamp(vhost, name)
}

// first is what is known of the first message, and where it has to be read, with a
// reference, its position.
func (q *localQueue) first(mayRead bool) (head, store.Pos) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for e := range q.core.Entries() {
		switch {
		case e.Seq == q.head.seq:
			return q.head, 0
		case !mayRead:
			return head{}, 0
		}
		q.b.store.Retain(e.Pos, 1)
		return head{seq: e.Seq}, e.Pos
	}
	return head{}, 0
}

// readHead reads the message with that number, gives its reference back and remembers
// what it found.
func (q *localQueue) readHead(seq uint64, pos store.Pos) head {
	t := q.b.borrow()
	defer q.b.giveBack(t)
	defer q.b.store.Release(pos)
	payload, err := t.reader.Read(pos)
	if err != nil {
		return head{}
	}
	_, header, _ := message.Split(payload)
	m := batchMessage{header: header}
	p := m.properties()
	h := head{seq: seq, seconds: p.Timestamp, has: p.Has(amqp.FlagTimestamp)}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.head = h
	return h
}
