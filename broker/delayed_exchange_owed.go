package broker

import (
	"amqpd/schedule"
	"amqpd/store"
)

// debts are the messages that an x-delayed-message exchange has routed and that some queue has yet to get,
// because its node is away. Each queue has an entry of its own for such a message, in the exchange's schedule
// and in its log, so that the others have nothing to do with it. A queue gets them in the order in which they
// were due, and newer messages behind them.
type debts struct {
	owed   map[uint64]owing // by number of the entry
	queues map[uint64]*debt // by ID of the queue: those that are owed something
	fresh  []store.Entry    // entries that have no number yet
}

// owing is what an entry is for.
type owing struct {
	queue uint64 // 0: for all that it leads to, as any other
	again bool   // the queue may have it
}

// debt is what one queue is owed.
type debt struct {
	messages int
	at       int64 // when they are due, all at once: their numbers keep them in order
}

// delayAway is how long, in milliseconds, messages for a queue wait when its node is found away.
const delayAway = 10_000

// owedTo is the queue that a logged entry is for: a time that is none stands for it.
func owedTo(e *store.Entry) (queue uint64, owed bool) { return uint64(-e.Expiry), e.Expiry < 0 }

// raise counts one more message for a queue, to which nothing goes before that time, and returns when
// it is due.
func (s *debts) raise(queue uint64, at int64) (due int64) {
	if s.queues == nil {
		s.queues = map[uint64]*debt{}
	}
	q := s.queues[queue]
	if q == nil {
		q = &debt{}
		s.queues[queue] = q
	}
	q.messages++
	q.at = max(q.at, at)
	return q.at
}

// lower counts one less.
func (s *debts) lower(queue uint64) {
	if q := s.queues[queue]; q.messages > 1 {
		q.messages--
	} else {
		delete(s.queues, queue)
	}
}

// note says what an entry is for.
func (s *debts) note(seq uint64, o owing) {
	if s.owed == nil {
		s.owed = map[uint64]owing{}
	}
	s.owed[seq] = o
}

// owe has a message come again for one queue, whose node is away or which is owed older ones.
func (d *delayedExchange) owe(t *batch, e *schedule.Entry, m *batchMessage, queue uint64) {
	at := int64(0)
	if m.absent {
		at = t.now + delayAway
	}
	due := d.debts.raise(queue, at)
	if d.debts.owed[e.Seq].queue != 0 {
		d.debts.note(e.Seq, owing{queue, m.again})
		d.postpone(e, due)
		return
	}
	entry := store.Entry{Pos: store.Pos(e.Pos), Expiry: -int64(queue), Size: uint32(len(m.body))}
	if m.again {
		entry.Flags = store.FlagRedelivered
	}
	if !m.persistent {
		entry.Flags |= flagMortal
	}
	d.b.store.Retain(entry.Pos, 1)
	d.debts.fresh = append(d.debts.fresh, entry)
}

// keepDebts numbers and logs what queues are owed since the last time. The log has it before it forgets
// the message that was for all of them.
func (d *delayedExchange) keepDebts(t *batch) {
	fresh := d.debts.fresh
	if len(fresh) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	logged := t.entries[:0]
	for i := range fresh {
		e := &fresh[i]
		e.Seq = d.next
		d.next++
		queue, _ := owedTo(e)
		d.debts.note(e.Seq, owing{queue, e.Flags&store.FlagRedelivered != 0})
		d.later = append(d.later, schedule.Entry{Due: d.debts.queues[queue].at, Seq: e.Seq, Pos: uint64(e.Pos)})
		if !e.Pos.Transient() {
			logged = append(logged, *e)
		}
	}
	if len(logged) > 0 && !d.gone {
		t.log.Enqueue(d.id, logged)
	}
	t.entries, d.debts.fresh = emptied(logged), emptied(fresh)
}
