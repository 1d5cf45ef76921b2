package broker

import (
	"crypto/rand"
	"encoding/base64"
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/policy"
	"amqpd/queue"
	"amqpd/store"
)

// consumer is one subscription of a channel. The embedded part is the queue's.
type consumer struct {
	queue.Consumer
	source
	ch        *channel
	arguments amqp.Table
	// credit is how many deliveries may follow, where the consumer was started
	// with x-credit (amqp-behaviour §12); nil otherwise.
	credit *atomic.Int64

	// chosen is how many deliveries the queue has chosen for it that are not in
	// the output yet, and typical how large they are taken to be, by the ones
	// before, bytes. Both are guarded by the queue's mu.
	chosen, typical int
	// retired: the consumer is about to end, with others, so no queue gives it anything.
	retired atomic.Bool
	// unsent are deliveries that came too late, when the channel had ended or the socket
	// was closed. They leave with the consumer. Guarded by the queue's mu.
	unsent []store.Range
	// missed counts messages that were chosen for it and that the disk does not give now;
	// lost are those that it never will. catchUp tells the queue of both. Guarded by the
	// queue's mu.
	missed int
	lost   []store.Range
}

// unserved gives back what Take reserved for a delivery that cannot be made: not
// now, or never if it is lost. REQUIRES the queue's mu.
func (c *consumer) unserved(seq uint64, lost bool) {
	if c.counted {
		c.ch.counted.Add(-1)
	}
	if c.credit != nil {
		c.credit.Add(1)
	}
	if c.NoAck {
		return
	}
	if lost {
		c.lost = append(c.lost, store.Range{From: seq, To: seq})
	} else {
		c.missed++
	}
	c.queue.behind = append(c.queue.behind, c)
}

// core is the queue's part of c; nil for a nil consumer (basic.get).
func (c *consumer) core() *queue.Consumer {
	if c == nil {
		return nil
	}
	return &c.Consumer
}

// Take is the gate that the queue asks before each delivery: the socket's
// backlog and the channel-wide prefetch limit. It is called with the queue's
// lock held.
func (c *consumer) Take() bool {
	if c.retired.Load() {
		return false
	}
	if (c.chosen >= batchMessages || c.chosen*c.typical >= outputHigh) && !c.queue.publishing {
		c.queue.behind = append(c.queue.behind, c)
		return false
	}
	if !c.ch.c.out.room() || c.credit != nil && c.credit.Load() <= 0 {
		return false
	}
	if !c.withinLimit() {
		return false
	}
	if c.credit != nil {
		c.credit.Add(-1)
	}
	c.chosen++
	return true
}

// withinLimit tells whether the channel-wide limit leaves room for a delivery, and
// counts it. Deliveries without acknowledgement are not counted, but wait for room
// like the rest (amqp-behaviour §2.1).
func (c *consumer) withinLimit() bool {
	limit := c.ch.limit.Load()
	if !c.counted {
		return limit == 0 || c.queue.kind == policy.Quorum || c.ch.counted.Load() < limit
	}
	if c.ch.counted.Add(1) > limit && limit > 0 {
		c.ch.counted.Add(-1)
		return false
	}
	return true
}

// takeCredit sets the credit of x-credit, {credit, drain}; a consumer started
// without it has no such limit.
func (c *consumer) takeCredit(args amqp.Table) {
	v, ok := args.Get("x-credit")
	if !ok {
		return
	}
	t, _ := v.Table()
	n, _ := t.Get("credit")
	credit, _ := n.Int()
	c.credit = new(atomic.Int64)
	c.credit.Store(credit)
}

// randomName is a server-generated name: the prefix and 22 URL-safe characters.
func randomName(prefix string) string {
	var b [16]byte
	_, _ = rand.Read(b[:])
	return prefix + base64.RawURLEncoding.EncodeToString(b[:])
}

// remove ends a subscription. It reports whether the queue, being auto-delete,
// should go now.
func (ch *channel) remove(k *consumer) (last bool) {
	last = k.queue.leave(ch.c.batch, &leaving{consumers: []*consumer{k}})
	ch.unlist(k)
	return last
}

// unlist takes k out of the lists of its channel and connection.
func (ch *channel) unlist(k *consumer) {
	if ch.consumers[k.Tag] == k {
		delete(ch.consumers, k.Tag)
		ch.line = slices.DeleteFunc(ch.line, func(other *consumer) bool { return other == k })
		ch.show()
	}
	o := &ch.c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.Index(ch.c.consumers, k); i >= 0 {
		ch.c.consumers = slices.Delete(ch.c.consumers, i, i+1)
	}
}

// cancelled tells a consumer's client that its queue is gone, if it wants to
// know (amqp-behaviour §5.4), and frees the tag. The goroutine that deleted the
// queue calls it, with its own batch. The channel may have ended meanwhile.
func (k *consumer) cancelled(t *batch) {
	c := k.ch.c
	if c.caps.cancelNotify {
		t.lock(&c.out) // so that it is flushed with the batch
		if !k.ch.ended {
			c.writeMethod(k.ch.id, &amqp.BasicCancel{ConsumerTag: k.Tag, NoWait: true})
		}
		t.unlock()
	}
	if c.batch == t {
		k.ch.unlist(k)
		return
	}
	c.tell(func() { k.ch.unlist(k) })
}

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
