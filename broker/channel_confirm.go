package broker

import (
	"slices"
	"sync"

	"amqpd/amqp"
	"amqpd/protocol"
	"amqpd/store"
)

// confirmRun is a run of publishes with the same outcome. It covers the tags after the previous run,
// up to and including upTo.
type confirmRun struct {
	upTo   uint64
	lsn    store.LSN   // store position that must be durable first, or 0
	remote *remoteAcks // acks from other nodes that must arrive first, or nil
	nack   bool
}

// confirms holds a channel's pending publisher confirms. They are sent in publish order, combined into
// runs, and each after the basic.return of its message (amqp-behaviour §5.2).
type confirms struct {
	// The reader owns selected, which means confirm mode, and published, the tag of the last publish.
	selected  bool
	published uint64

	pending []confirmRun // guarded by output.mu; upTo increases, and lsn never decreases
	sent    uint64       // guarded by output.mu: last tag confirmed or nacked
	waits   bool         // guarded by output.mu: the channel is in conn.lists.awaiting
	nacked  []uint64     // guarded by output.mu: tags that other nodes nacked, in order

	// Numbers of confirmed and nacked publishes, for statistics. Guarded by output.mu.
	acked, refused uint64
}

// add records the outcome of the publishes up to tag upTo. A run waits for the store at least as long
// as the run before it. REQUIRES output.mu.
func (c *confirms) add(upTo uint64, lsn store.LSN, nack bool, remote *remoteAcks) {
	if k := len(c.pending); k > 0 {
		last := &c.pending[k-1]
		lsn = max(lsn, last.lsn)
		if last.nack == nack && last.lsn == lsn && last.remote == remote {
			last.upTo = upTo
			return
		}
	}
	c.pending = append(c.pending, confirmRun{upTo: upTo, lsn: lsn, nack: nack, remote: remote})
}

// ready reports whether the run's outcome may be sent.
func (r *confirmRun) ready(durable store.LSN) bool { return r.lsn <= durable && r.remote.complete() }

// emit encodes the acks and nacks for channel ch that are ready once the store is durable up to
// durable, and appends them to b. REQUIRES output.mu.
func (c *confirms) emit(b []byte, enc protocol.Encoder, ch uint16, durable store.LSN) []byte {
	n := 0
	for ; n < len(c.pending) && c.pending[n].ready(durable); n++ {
		run := c.pending[n]
		for len(c.nacked) > 0 && c.nacked[0] <= run.upTo {
			b = c.appendOutcome(b, enc, ch, c.nacked[0]-1, run.nack)
			b = c.appendOutcome(b, enc, ch, c.nacked[0], true)
			c.nacked = c.nacked[1:]
		}
		if n+1 < len(c.pending) && c.pending[n+1].nack == run.nack && c.pending[n+1].ready(durable) {
			continue
		}
		b = c.appendOutcome(b, enc, ch, run.upTo, run.nack)
	}
	c.pending = append(c.pending[:0], c.pending[n:]...)
	return b
}

// appendOutcome appends one ack or nack for all unanswered publishes up to tag upTo. REQUIRES
// output.mu.
func (c *confirms) appendOutcome(b []byte, enc protocol.Encoder, ch uint16, upTo uint64, nack bool) []byte {
	if upTo <= c.sent {
		return b
	}
	if nack {
		c.refused += upTo - c.sent
	} else {
		c.acked += upTo - c.sent
	}
	b = enc.AppendConfirm(b, ch, c.sent+1, upTo, !nack)
	c.sent = upTo
	return b
}

// nack records that another node nacked a publish. REQUIRES output.mu.
func (c *confirms) nack(tag uint64) {
	if i, known := slices.BinarySearch(c.nacked, tag); !known {
		c.nacked = slices.Insert(c.nacked, i, tag)
	}
}

// sendConfirms writes the confirms that are ready on the given channels, and lists the channels that
// still wait. REQUIRES c's output.mu.
func (c *conn) sendConfirms(chs []*channel) {
	durable := c.b.store.Durable()
	for _, ch := range chs {
		c.out.setTail(ch.confirms.emit(c.out.tail(confirmRoom), c.codec, ch.id, durable))
		c.await(ch)
	}
}

// await keeps ch in c.awaiting for as long as it has pending confirms. REQUIRES c's output.mu.
func (c *conn) await(ch *channel) {
	waits := len(ch.confirms.pending) > 0
	switch {
	case waits && !ch.confirms.waits:
		c.lists.awaiting = append(c.lists.awaiting, ch)
	case !waits && ch.confirms.waits:
		c.lists.awaiting = slices.DeleteFunc(c.lists.awaiting, func(a *channel) bool { return a == ch })
	}
	ch.confirms.waits = waits
}

// mute stops other goroutines from sending replies, cancels and confirms on a closing channel, because
// its number may have been reused by then. REQUIRES output.mu.
func (ch *channel) mute() {
	ch.ended = true
	ch.confirms.pending, ch.confirms.nacked = nil, nil
	ch.c.await(ch)
}

// confirmRoom is enough output space, in bytes, for a few acks and nacks.
const confirmRoom = 128

// awaitLog registers c for the store's next commit if it has pending confirms. The reader calls it
// after a batch, without locks.
func (c *conn) awaitLog() {
	first, waits := c.firstAwaited()
	if !waits {
		return
	}
	c.b.waiters.add(c)
	if durable := c.b.store.Durable(); durable >= first {
		c.confirmDurable(durable) // the commit finished before the registration
		return
	}
	c.b.store.Kick()
}

// firstAwaited returns the lowest store position that one of c's confirms waits for.
func (c *conn) firstAwaited() (lsn store.LSN, waits bool) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	for _, ch := range c.lists.awaiting {
		if first := ch.confirms.pending[0].lsn; !waits || first < lsn {
			lsn, waits = first, true
		}
	}
	return lsn, waits
}

// confirmDurable sends the confirms that are ready once the store is durable up to durable. It is
// called by the store's committer, by the last ack from another node, or by the reader.
func (c *conn) confirmDurable(durable store.LSN) {
	o := &c.out
	o.mu.Lock()
	if o.closed {
		o.mu.Unlock()
		return
	}
	still := c.lists.awaiting[:0]
	for _, ch := range c.lists.awaiting {
		o.setTail(ch.confirms.emit(o.tail(confirmRoom), c.codec, ch.id, durable))
		if ch.confirms.waits = len(ch.confirms.pending) > 0; ch.confirms.waits {
			still = append(still, ch)
		}
	}
	clear(c.lists.awaiting[len(still):])
	c.lists.awaiting = still
	o.mu.Unlock()
	o.flush()
	if len(still) > 0 {
		c.b.waiters.add(c)
	}
}

// waiters lists the connections whose confirms wait for the store's next commit.
type waiters struct {
	mu    sync.Mutex
	conns []*conn
	spare []*conn
}

// add registers c for the next commit, unless it is already registered.
func (w *waiters) add(c *conn) {
	if c.lists.waiting.Swap(true) {
		return
	}
	w.mu.Lock()
	w.conns = append(w.conns, c)
	w.mu.Unlock()
}

// wake sends the ready confirms of every waiting connection. Only the committer calls it.
func (w *waiters) wake(durable store.LSN) {
	w.mu.Lock()
	conns := w.conns
	w.conns = w.spare[:0]
	w.mu.Unlock()
	for i, c := range conns {
		c.lists.waiting.Store(false)
		c.confirmDurable(durable)
		conns[i] = nil
	}
	w.mu.Lock()
	w.spare = conns[:0]
	w.mu.Unlock()
}

// confirmSelect turns on publisher confirms. The first publish after the first select has tag 1
// (amqp-behaviour §5.2).
func (ch *channel) confirmSelect(m *amqp.ConfirmSelect) error {
	if ch.tx != nil {
		return amqp.PreconditionFailed(amqp.MethodConfirmSelect, "cannot switch from tx to confirm mode")
	}
	ch.confirms.selected = true
	if !m.NoWait {
		ch.send(&amqp.ConfirmSelectOk{})
	}
	return nil
}
