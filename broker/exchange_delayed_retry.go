package broker

import (
	"amqpd/schedule"
	"amqpd/store"
)

// redeliveries tracks messages that a delayed exchange has routed but that a queue has not received,
// because its node is down. Each such queue gets its own entry for the message, in the schedule and in
// the store, so other queues are not affected. A queue receives its retries in the order in which they
// were due, before any newer message.
type redeliveries struct {
	targets map[uint64]retryTarget   // by sequence number of the entry
	queues  map[uint64]*queueRetries // by queue ID, for queues that have retries
	fresh   []store.Entry            // new entries without a sequence number yet
	freshTo []retryTarget            // their targets
}

// retryTarget says which queue an entry is for.
type retryTarget struct {
	queue       uint64  // 0 means that the entry is routed normally
	redelivered bool    // the queue may already have the message
	flight      *flight // the attempt whose acks were late, or nil
}

// queueRetries counts the pending retries for one queue.
type queueRetries struct {
	messages int
	at       int64 // due time shared by all of them; sequence numbers keep their order
}

// delayNodeDown is the pause, in milliseconds, before a retry to a queue whose node is down.
const delayNodeDown = 10_000

// delayNodeSlow is the time between two checks for late acks, in milliseconds.
const delayNodeSlow = 250

// retryQueue returns the target queue of a stored retry entry. The entry holds the negated queue ID in
// place of its due time.
func retryQueue(e *store.Entry) (queue uint64, owed bool) { return uint64(-e.Expiry), e.Expiry < 0 }

// add counts a retry for queue, which may not be sent before at, and returns its due time.
func (s *redeliveries) add(queue uint64, at int64) (due int64) {
	if s.queues == nil {
		s.queues = map[uint64]*queueRetries{}
	}
	q := s.queues[queue]
	if q == nil {
		q = &queueRetries{}
		s.queues[queue] = q
	}
	q.messages++
	q.at = max(q.at, at)
	return q.at
}

// remove uncounts a retry for queue.
func (s *redeliveries) remove(queue uint64) {
	if q := s.queues[queue]; q.messages > 1 {
		q.messages--
	} else {
		delete(s.queues, queue)
	}
}

// note sets the target of the entry seq.
func (s *redeliveries) note(seq uint64, o retryTarget) {
	if s.targets == nil {
		s.targets = map[uint64]retryTarget{}
	}
	s.targets[seq] = o
}

// retryFor schedules a retry of m for one queue, whose node is down or slow, or which has older
// retries pending.
func (d *delayedExchange) retryFor(t *batch, e *schedule.Entry, m *batchMessage, to retryTarget) {
	at := int64(0)
	switch {
	case m.nodeDown:
		at = t.now + delayNodeDown
	case m.inFlight:
		at = t.now + delayNodeSlow
	}
	due := d.retries.add(to.queue, at)
	if d.retries.targets[e.Seq].queue != 0 {
		d.retries.note(e.Seq, to)
		d.postpone(e, due)
		return
	}
	entry := store.Entry{Pos: store.Pos(e.Pos), Expiry: -int64(to.queue), Size: uint32(len(m.body))}
	if to.redelivered {
		entry.Flags = store.FlagRedelivered
	}
	if !m.persistent {
		entry.Flags |= flagTransient
	}
	d.b.store.Retain(entry.Pos, 1)
	d.retries.fresh, d.retries.freshTo = append(d.retries.fresh, entry), append(d.retries.freshTo, to)
}

// logRetries numbers and stores the new retry entries. They reach the store before the original entry
// is settled.
func (d *delayedExchange) logRetries(t *batch) {
	fresh := d.retries.fresh
	if len(fresh) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.b.delays.pending.Add(int64(len(fresh)))
	logged := t.entries[:0]
	for i := range fresh {
		e := &fresh[i]
		e.Seq = d.next
		d.next++
		to := d.retries.freshTo[i]
		d.retries.note(e.Seq, to)
		d.later = append(d.later, schedule.Entry{Due: d.retries.queues[to.queue].at, Seq: e.Seq, Pos: uint64(e.Pos)})
		if !e.Pos.Transient() {
			logged = append(logged, *e)
		}
	}
	if len(logged) > 0 && !d.gone {
		t.log.Enqueue(d.id, logged)
	}
	t.entries, d.retries.fresh, d.retries.freshTo = emptied(logged), emptied(fresh), emptied(d.retries.freshTo)
}
