package broker

import (
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/queue"
	"amqpd/store"
)

// Consumers that end together leave the queues together: those of a channel, of all
// channels of a connection, of all connections that are closed for one reason.
// First no queue serves their consumers any more (retire); then each queue takes
// out, in one step, the consumers and what they hold, and only then goes on
// delivering (queue.Leave). So nothing is given to a consumer that is about to end,
// and a failure counts once.
//
// When the node stops, unsettled deliveries are kept until all clients are gone,
// and then come back together too (Broker.bringBack).

// leaving is what ends together, as far as one queue is concerned.
type leaving struct {
	queue     *localQueue
	consumers []*consumer
	held      []store.Range // deliveries that were not settled
	unsent    []store.Range // those of them that were not written to the socket
}

// leavers are all that end together, by queue.
type leavers struct {
	list  []leaving
	index map[*localQueue]int // queue to its place in list
	last  int                 // the place that was found last
}

// of returns the part of a queue, valid until the next call.
func (l *leavers) of(q *localQueue) *leaving {
	if l.last < len(l.list) && l.list[l.last].queue == q {
		return &l.list[l.last]
	}
	i, found := l.index[q]
	if !found {
		if l.index == nil {
			l.index = make(map[*localQueue]int)
		}
		i = len(l.list)
		l.index[q] = i
		l.list = append(l.list, leaving{queue: q})
	}
	l.last = i
	return &l.list[i]
}

// retire keeps queues from giving anything to the connection's consumers, those to
// come included, because it is about to end. Safe from any goroutine.
func (c *conn) retire() {
	c.ending.Store(true)
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	for _, k := range c.consumers {
		k.retired.Store(true)
	}
}

// endChannels ends what channels held, all of the connection or one: consumers and
// outstanding deliveries leave the queues, open transactions are rolled back. It may
// run twice.
func (c *conn) endChannels(chs ...*channel) {
	for _, ch := range chs {
		for _, k := range ch.line {
			k.retired.Store(true)
		}
		ch.dropReply()
	}
	c.endRelays(chs)
	t := c.batch
	t.flush()
	t.tick()
	for _, ch := range chs {
		ch.remote, ch.stranded = nil, nil
		ch.tx = nil
		ch.consumers, ch.line = nil, nil
	}
	var unused []*localQueue
	l := c.takeOut(chs)
	for i := range l.list {
		if part := &l.list[i]; part.queue.leave(t, part) {
			unused = append(unused, part.queue)
		}
	}
	t.publishLetters()
	t.finish()
	c.b.deleteUnused(t, unused...)
}

// takeOut silences channels and takes out all that they have to do with queues. An
// exclusive queue goes with its connection, so nothing leaves it before.
func (c *conn) takeOut(chs []*channel) (l leavers) {
	mortal := func(q *localQueue) bool { return q.exclusive == c && c.ending.Load() }
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	unsent := c.codec.Unsent(c.out.unsent)
	c.out.unsent = nil
	for _, ch := range chs {
		ch.fallSilent()
		first, missed := unsent[ch.id]
		u := &ch.unacked
		for i := u.first; i < len(u.list); i++ {
			d := &u.list[i]
			if d.src == nil || d.src.remote != nil || mortal(d.src.queue) {
				continue
			}
			part := l.of(d.src.queue)
			part.held = appendSeq(part.held, d.seq)
			if missed && d.tag >= first {
				part.unsent = appendSeq(part.unsent, d.seq)
			}
		}
		*u = unacked{next: u.next}
	}
	c.consumers = slices.DeleteFunc(c.consumers, func(k *consumer) bool {
		if k.ch.ended && !mortal(k.queue) {
			part := l.of(k.queue)
			part.consumers = append(part.consumers, k)
		}
		return k.ch.ended
	})
	return l
}

// leave takes out, in one step, what ends together, and goes on delivering. It reports
// whether the queue should now be deleted because it was auto-delete and lost its last
// consumer.
func (q *localQueue) leave(t *batch, part *leaving) (last bool) {
	q.lockFor(toPublish)
	defer q.mu.Unlock()
	if q.gone {
		return false
	}
	l := queue.Leaving{Held: part.held, Unsent: part.unsent}
	for _, k := range part.consumers {
		l.Consumers = append(l.Consumers, &k.Consumer)
		l.Held = append(l.Held, k.unsent...)
		l.Unsent = append(l.Unsent, k.unsent...)
	}
	if q.b.held.halting.Load() {
		q.b.held.keep(q, &l)
	}
	l.Held, l.Unsent = joined(l.Held), joined(l.Unsent)
	q.core.Leave(t.now, l, &t.fx)
	t.perform(q)
	return q.autoDelete && len(part.consumers) > 0 && q.core.Consumers() == 0
}

// heldAtStop is what clients held when the node began to stop.
type heldAtStop struct {
	halting atomic.Bool // what comes back from clients is kept here

	mu sync.Mutex
	by map[*localQueue]*queue.Leaving // guarded by mu
}

// keep takes over what is held of l.
func (h *heldAtStop) keep(q *localQueue, l *queue.Leaving) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.by == nil {
		h.by = make(map[*localQueue]*queue.Leaving)
	}
	kept := h.by[q]
	if kept == nil {
		kept = new(queue.Leaving)
		h.by[q] = kept
	}
	kept.Held, kept.Unsent = append(kept.Held, l.Held...), append(kept.Unsent, l.Unsent...)
	l.Held, l.Unsent = nil, nil
}

// bringBack gives the queues back what clients held when the node began to stop. All
// clients are gone.
func (b *Broker) bringBack() {
	b.held.mu.Lock()
	by := b.held.by
	b.held.mu.Unlock()
	t := b.borrow()
	defer b.giveBack(t)
	for q, l := range by {
		q.halt(t, l)
	}
}

// halt brings back what clients held, for the next start.
func (q *localQueue) halt(t *batch, l *queue.Leaving) {
	l.Held, l.Unsent = joined(l.Held), joined(l.Unsent)
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.gone {
		q.core.Halt(*l, &t.fx)
		t.perform(q)
	}
}
