package broker

import (
	"slices"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/plumbing/parallel"
	"amqpd/store"
)

// sendConfirms writes the confirms that are ready on the given channels, and lists the channels that
// still wait. REQUIRES c's out.Mu.
func (c *conn) sendConfirms(chs []*channel) {
	durable := c.b.store.Durable()
	for _, ch := range chs {
		ch.writeConfirms(durable)
		c.await(ch)
	}
}

// writeConfirms writes the confirms that are ready. REQUIRES out.Mu.
func (ch *channel) writeConfirms(durable store.LSN) {
	o, nacks := &ch.c.out, ch.confirms.Refused
	o.SetTail(ch.confirms.Emit(o.Tail(confirmRoom), ch.c.codec, ch.id, durable))
	ch.countNacks(nacks)
}

// await keeps ch in c.awaiting for as long as it has pending confirms. REQUIRES c's out.Mu.
func (c *conn) await(ch *channel) {
	c.scheduleOvertaking(ch)
	waits := ch.confirms.Outstanding()
	switch {
	case waits && !ch.confirms.Waits:
		c.lists.awaiting = append(c.lists.awaiting, ch)
	case !waits && ch.confirms.Waits:
		c.lists.awaiting = slices.DeleteFunc(c.lists.awaiting, func(a *channel) bool { return a == ch })
	}
	ch.confirms.Waits = waits
}

// scheduleOvertaking starts the periodic check if one of ch's runs is late or may become so. REQUIRES c's
// out.Mu.
func (c *conn) scheduleOvertaking(ch *channel) {
	if !c.lists.overtaking && ch.confirms.MayOvertake() {
		c.lists.overtaking = true
		time.AfterFunc(confirm.OvertakeCheck, c.checkOvertaking)
	}
}

// checkOvertaking sends the confirms that no ack or commit would send: those behind a run that has
// become late, and those of late runs other than the oldest.
func (c *conn) checkOvertaking() {
	o, durable := &c.out, c.b.store.Durable()
	o.Mu.Lock()
	c.lists.overtaking = false
	for _, ch := range c.lists.awaiting {
		if ch.confirms.MayOvertake() && !o.Closed() {
			nacks := ch.confirms.Refused
			o.SetTail(ch.confirms.EmitLate(o.Tail(confirmRoom), c.codec, ch.id, durable))
			ch.countNacks(nacks)
		}
	}
	o.Mu.Unlock()
	c.confirmDurable(durable)
	c.awaitLog()
}

// mute stops other goroutines from sending replies, cancels and confirms on a closing channel, because
// its number may have been reused by then. REQUIRES out.Mu.
func (ch *channel) mute() {
	ch.ended = true
	ch.confirms.Drop()
	ch.c.await(ch)
}

// confirmRoom is enough output space, in bytes, for a few acks and nacks.
const confirmRoom = 128

// awaitLog registers c for the store's next commit if it has pending confirms. The reader calls it
// after a batch, without locks.
func (c *conn) awaitLog() {
	first, last, waits := c.awaited()
	if !waits {
		return
	}
	c.b.waiters.add(c)
	durable := c.b.store.Durable()
	if durable < last {
		c.b.store.KickFor(last)
	}
	if durable >= first {
		c.confirmDurable(durable) // the commit finished before the registration
	}
}

// awaited returns the lowest and the highest store position that c's confirms wait for.
func (c *conn) awaited() (first, last store.LSN, waits bool) {
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	for _, ch := range c.lists.awaiting {
		if next := ch.confirms.NextLSN(); !waits || next < first {
			first, waits = next, true
		}
		last = max(last, ch.confirms.Highest)
	}
	return first, last, waits
}

// confirmDurable sends the confirms that are ready once the store is durable up to durable. It is
// called by the store after a commit, by the last ack from another node, or by the reader.
func (c *conn) confirmDurable(durable store.LSN) {
	o := &c.out
	o.Mu.Lock()
	if o.Closed() {
		o.Mu.Unlock()
		return
	}
	still := c.lists.awaiting[:0]
	for _, ch := range c.lists.awaiting {
		ch.writeConfirms(durable)
		if ch.confirms.Waits = ch.confirms.Outstanding(); ch.confirms.Waits {
			c.scheduleOvertaking(ch)
			still = append(still, ch)
		}
	}
	clear(c.lists.awaiting[len(still):])
	c.lists.awaiting = still
	o.Mu.Unlock()
	o.Flush()
	if len(still) > 0 {
		c.b.waiters.add(c)
	}
}

// Acknowledged implements confirm.Waiter.
func (c *conn) Acknowledged() { c.confirmDurable(c.b.store.Durable()) }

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

// wake sends the ready confirms of every waiting connection. Only the store calls it, never twice at once.
func (w *waiters) wake() {
	w.mu.Lock()
	conns := w.conns
	w.conns = w.spare[:0]
	w.mu.Unlock()
	parallel.Each(conns, confirm.WritesPerGoroutine, (*conn).committed)
	clear(conns)
	w.mu.Lock()
	w.spare = conns[:0]
	w.mu.Unlock()
}

// committed sends c's ready confirms after a commit. If some still wait, that registers c for the next commit.
func (c *conn) committed() {
	c.lists.waiting.Store(false)
	c.confirmDurable(c.b.store.Durable())
}

// confirmSelect turns on publisher confirms. The first publish after the first select has tag 1
// (amqp-behaviour §5.2).
func (ch *channel) confirmSelect(m *amqp.ConfirmSelect) error {
	if ch.tx != nil {
		return amqp.PreconditionFailed(amqp.MethodConfirmSelect, "cannot switch from tx to confirm mode")
	}
	ch.confirms.Selected = true
	if !m.NoWait {
		ch.send(&amqp.ConfirmSelectOk{})
	}
	return nil
}
