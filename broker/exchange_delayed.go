package broker

import (
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/message"
	"amqpd/schedule"
	"amqpd/store"
)

const (
	// delayTurn limits the messages that one exchange releases per timer run.
	delayTurn = batchMessages
	// delayInMemory is the longest delay, in milliseconds, for which a durable exchange keeps a
	// transient message in memory. Messages with longer delays go to disk and are dropped at a
	// restart, so memory holds only what is due soon.
	delayInMemory = 10_000
	// delayRetry is the pause, in milliseconds, before a message is retried that could not be read or
	// whose bindings may be stale.
	delayRetry = 1000
	// flagTransient marks stored entries that a restart drops.
	flagTransient = store.FlagRedelivered << 1
)

// delays holds the timers of all delayed exchanges on the node.
type delays struct {
	timers  timers
	pending atomic.Int64  // messages held by all delayed exchanges
	first   chan struct{} // capacity 1; signals that pending is no longer 0
}

func (d *delays) init(b *Broker) {
	d.timers.init(b)
	d.first = make(chan struct{}, 1)
}

// add counts a new message, and wakes watchDelayed if it is the only one.
func (d *delays) add() {
	if d.pending.Add(1) == 1 {
		select {
		case d.first <- struct{}{}:
		default:
		}
	}
}

// delayedExchange holds the messages of one x-delayed-message exchange until they are due. A durable
// exchange stores persistent messages under its ID, like a queue, so they survive a restart. All other
// messages are lost with the process.
type delayedExchange struct {
	b       *Broker
	vhost   *vhost
	name    string
	id      uint64
	durable bool
	timer   timer

	mu      sync.Mutex
	pending schedule.Schedule // guarded by mu
	next    uint64            // guarded by mu: next sequence number
	armed   int64             // guarded by mu: when timer is due, or 0
	gone    bool              // guarded by mu: the exchange was deleted

	// Only tick uses the fields below.
	taken   []schedule.Entry
	sent    []int            // for each message in the batch, its index in taken
	later   []schedule.Entry // entries to put back into pending
	retries redeliveries
	// Messages due at or before inDoubtUntil may have reached their queues before a crash.
	inDoubtUntil int64
}

// holding is a message in a batch that a delayed exchange will hold.
type holding struct {
	exchange *delayedExchange
	msg      int32 // index in batch.msgs, or -1 until the message is added
	ms       int64
	header   []byte // content header including BCC, which applies when the message is due
}

// newDelayedExchange returns an empty delayed exchange.
func newDelayedExchange(v *vhost, name string, id uint64, durable bool) *delayedExchange {
	d := &delayedExchange{b: v.b, vhost: v, name: name, id: id, durable: durable, next: 1}
	d.timer.run = d.tick
	return d
}

// delayedExchange returns the delayed exchange with the given name, or nil.
func (v *vhost) delayedExchange(name string) *delayedExchange {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.delayed[name]
}

// restore loads the stored messages and drops the transient ones among them.
func (d *delayedExchange) restore(p *recoveryProgress) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var transient []schedule.Entry
	now, unclean := d.b.clock(), d.b.store.Unclean()
	next := d.b.store.RecoveredEach(d.id, func(some []store.Entry) {
		for i := range some {
			e := schedule.Entry{Due: some[i].Expiry, Seq: some[i].Seq, Pos: uint64(some[i].Pos)}
			queue, owed := retryQueue(&some[i])
			switch {
			case some[i].Flags&flagTransient != 0:
				transient = append(transient, e)
				continue
			case owed:
				e.Due = d.retries.add(queue, now)
				d.retries.note(e.Seq, retryTarget{queue: queue, redelivered: true})
			case e.Due <= now && (unclean || some[i].Flags&store.FlagRedelivered != 0):
				d.inDoubtUntil = now
			}
			d.pending.Add(e)
		}
		p.addMessages(len(some))
	})
	d.next = max(next, 1)
	if unclean && d.pending.Len() > 0 {
		d.b.store.Delivered(d.id, next) // so that they are still in doubt after the next start
	}
	d.b.delays.pending.Add(int64(d.pending.Len() + len(transient)))
	d.forget(transient)
	d.arm()
}

// storeDelayed hands the batch's delayed messages to their exchanges. Confirms for persistent ones
// wait for the store.
func (t *batch) storeDelayed() {
	for rest := t.held; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].exchange == rest[0].exchange {
			n++
		}
		d := rest[0].exchange
		d.mu.Lock()
		d.hold(t, rest[:n])
		d.mu.Unlock()
		rest = rest[n:]
	}
	t.held = emptied(t.held)
}

// hold stores and schedules messages of a batch. REQUIRES mu.
func (d *delayedExchange) hold(t *batch, hs []holding) {
	if d.gone {
		return
	}
	for _, h := range hs {
		if h.msg < 0 {
			continue // the publish failed after routing
		}
		m := &t.msgs[h.msg]
		// The clock is truncated to milliseconds, so add one to never deliver early.
		e := schedule.Entry{Due: t.now + h.ms + 1, Seq: d.next}
		d.next++
		if d.durable && (m.persistent || h.ms > delayInMemory) {
			pos := t.log.PutDurable(m.env, h.header, m.body)
			entry := store.Entry{Seq: e.Seq, Pos: pos, Expiry: e.Due, Size: uint32(len(m.body))}
			if !m.persistent {
				entry.Flags = flagTransient
			}
			t.entries = append(t.entries, entry)
			e.Pos, m.logged = uint64(pos), m.logged || m.persistent
		} else {
			e.Pos = uint64(t.b.store.PutTransient(m.env, h.header, m.body))
		}
		d.pending.Add(e)
		d.b.delays.add()
	}
	if len(t.entries) > 0 {
		t.log.Enqueue(d.id, t.entries)
		t.entries = t.entries[:0]
	}
	d.arm()
}

// arm sets the timer for the earliest message. REQUIRES mu.
func (d *delayedExchange) arm() {
	due, ok := d.pending.Next()
	if !ok || d.gone || d.armed != 0 && d.armed <= due {
		return
	}
	d.armed = due
	d.b.delays.timers.set(&d.timer, due)
}

// tick publishes the messages that are due, in batches of limited size. A message leaves the
// exchange's storage only after its queues have stored it, so a crash in between duplicates it.
func (d *delayedExchange) tick(t *batch) {
	pause := int64(0)
	switch {
	case d.b.mustCatchUp():
		pause = delayRetry
	case !d.b.moves.enter():
		pause = gateRetry
	default:
		defer d.b.moves.leave(1)
	}
	d.mu.Lock()
	if pause > 0 {
		d.armed = t.now + pause
		d.b.delays.timers.set(&d.timer, d.armed)
		d.mu.Unlock()
		return
	}
	d.armed = 0
	d.taken = d.pending.Due(d.taken[:0], t.now, delayTurn)
	d.mu.Unlock()
	moved := 0
	for i := range d.taken {
		d.release(t, &d.taken[i])
		for len(d.sent) < len(t.msgs) {
			d.sent = append(d.sent, i)
		}
		if t.full() || i == len(d.taken)-1 {
			d.publish(t)
			for _, e := range d.taken[moved : i+1] {
				if e.Pos != 0 {
					delete(d.retries.targets, e.Seq)
				}
			}
			d.forget(d.taken[moved : i+1])
			moved = i + 1
		}
	}
	t.flushDirty()
	d.putBack()
}

// postpone reschedules e for due, and clears e.Pos so that forget keeps the message.
func (d *delayedExchange) postpone(e *schedule.Entry, due int64) {
	d.later = append(d.later, schedule.Entry{Due: due, Seq: e.Seq, Pos: e.Pos})
	d.b.delays.pending.Add(1) // before forget uncounts e, so that the node never seems to hold nothing
	e.Pos = 0
}

// publish flushes the batch to the queues, and schedules a retry for each queue whose node is down
// or slow.
func (d *delayedExchange) publish(t *batch) {
	t.throttle()
	t.tick()
	t.publishToQueues()
	t.awaitPeers(false)
	for i := range t.msgs {
		switch m := &t.msgs[i]; {
		case m.inFlight:
			f := t.flightOf(i)
			d.retryFor(t, &d.taken[d.sent[i]], m, retryTarget{f.queue, true, &f})
		case m.nodeDown:
			d.retryFor(t, &d.taken[d.sent[i]], m, retryTarget{queue: t.queueOf(int32(i)).id, redelivered: m.redelivered})
		}
	}
	d.logRetries(t)
	t.reportOutcomes()
	t.reset()
	t.publishDeadLetters()
	t.finish()
	d.sent = d.sent[:0]
}

// putBack returns the postponed entries to the schedule and sets the timer.
func (d *delayedExchange) putBack() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range d.later {
		if d.gone {
			d.b.store.Release(store.Pos(e.Pos))
		} else {
			d.pending.Add(e)
		}
	}
	if d.gone {
		d.b.delays.pending.Add(-int64(len(d.later)))
	}
	d.arm()
	d.later = emptied(d.later)
}

// release adds a due message to the batch, with x-delay negated (amqp-behaviour §3.5). It is routed
// with the current bindings, unless it is a retry for one queue. A message that cannot be read now is
// postponed, and one that is lost for good is dropped.
func (d *delayedExchange) release(t *batch, e *schedule.Entry) {
	o := d.retries.targets[e.Seq]
	owed := o.queue != 0
	if owed && d.retries.queues[o.queue].at <= t.now {
		if q := d.b.queueByID(o.queue); q != nil && q.minority() { // it would take the message and not confirm it
			d.retries.queues[o.queue].at = t.now + delayNodeDown
		}
	}
	if o.flight != nil && !o.flight.landed() {
		d.retries.queues[o.queue].at = max(d.retries.queues[o.queue].at, t.now+delayNodeSlow)
	}
	if owed && d.retries.queues[o.queue].at > t.now { // the queue's node was down a moment ago
		d.postpone(e, d.retries.queues[o.queue].at)
		return
	}
	if o.flight != nil {
		if _, known := o.flight.outcome(); known {
			d.retries.remove(o.queue)
			return
		}
	}
	again := o.redelivered || !owed && e.Due <= d.inDoubtUntil
	pos := store.Pos(e.Pos)
	payload, err := t.reader.Read(pos)
	if err != nil {
		switch lost := d.b.unreadable(err, slog.String("vhost", d.vhost.name), slog.String("exchange", d.name),
			slog.Uint64("seq", e.Seq), slog.Any("position", pos)); {
		case !lost:
			if again {
				d.retries.note(e.Seq, retryTarget{queue: o.queue, redelivered: true})
			}
			d.postpone(e, t.now+delayRetry)
		case owed:
			d.retries.remove(o.queue)
		}
		return
	}
	env, header, body, _ := message.SplitWithBCC(slices.Clone(payload))
	m := batchMessage{env: env, header: negateDelay(header), body: body, ttl: -1, redelivered: again, waitsBriefly: true}
	if owed {
		d.retries.remove(o.queue)
		if q := d.b.queueByID(o.queue); q != nil {
			m.prepareInternal()
			t.addInternal(m, []*queueRef{q})
		}
		return
	}
	queues, err := t.routeInternal(d.vhost, d.name, &m)
	if err != nil {
		return // the exchange was deleted, which drops the message
	}
	queues = t.restrictPrepared(&m, m.properties().Headers, queues)
	n := len(queues)
	queues = slices.DeleteFunc(queues, func(q *queueRef) bool {
		_, behind := d.retries.queues[q.id]
		if behind = behind || q.minority(); behind { // keep it behind the queue's earlier retries
			d.retryFor(t, e, &m, retryTarget{queue: q.id, redelivered: again})
		}
		return behind
	})
	if n == 0 || len(queues) > 0 || m.holds > 0 || m.taps != nil {
		t.addInternal(m, queues)
	}
}

// forget settles and releases the messages that were published. It skips entries whose Pos is 0.
func (d *delayedExchange) forget(es []schedule.Entry) {
	d.b.delays.pending.Add(-int64(len(es)))
	var logged []store.Range
	released := make([]store.Pos, 0, len(es))
	for _, e := range es {
		if e.Pos == 0 {
			continue
		}
		pos := store.Pos(e.Pos)
		released = append(released, pos)
		if !pos.Transient() {
			logged = append(logged, store.Range{From: e.Seq, To: e.Seq})
		}
	}
	if len(logged) > 0 {
		d.b.store.Settle(d.id, mergeRanges(logged))
	}
	slices.Sort(released)
	d.b.store.ReleaseAll(released)
}

// remove drops the messages of a deleted exchange.
func (d *delayedExchange) remove() {
	d.mu.Lock()
	d.gone = true
	n := d.pending.Len()
	all := d.pending.Clear()
	d.mu.Unlock()
	d.b.delays.timers.cancel(&d.timer)
	d.b.delays.pending.Add(-int64(n))
	if d.durable {
		d.b.store.DropQueue(d.id)
	}
	released := make([]store.Pos, 0, min(n, delayTurn))
	for e := range all {
		if released = append(released, store.Pos(e.Pos)); len(released) == cap(released) {
			d.b.store.ReleaseAll(released)
			released = released[:0]
		}
	}
	d.b.store.ReleaseAll(released)
}

// Delayed returns the number of messages held by the node's x-delayed-message exchanges. It is safe
// for concurrent use.
func (b *Broker) Delayed() int { return int(b.delays.pending.Load()) }

// DelayedBy returns the number of messages that one x-delayed-message exchange holds (messages_delayed
// in the management API), and the approximate memory of their schedule in bytes. The messages
// themselves are in the store. ok is false if there is no such delayed exchange. It is safe for
// concurrent use.
func (b *Broker) DelayedBy(vhost, exchange string) (messages, memory int, ok bool) {
	v := b.vhost(vhost)
	if v == nil {
		return 0, 0, false
	}
	d := v.delayedExchange(exchange)
	if d == nil {
		return 0, 0, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.pending.Len(), d.pending.Octets(), true
}

// holdFor records that delayed exchanges will hold the message being routed. Call it before add, or
// before a transaction takes the message.
func (t *batch) holdFor(v *vhost, holds []exchange.Hold, m *batchMessage) {
	for _, h := range holds {
		if d := v.delayedExchange(h.Exchange); d != nil {
			t.held = append(t.held, holding{exchange: d, msg: -1, ms: h.Milliseconds, header: m.header})
			m.holds++
		}
	}
}

// heldFor returns the holdings of m, which must be the message routed last.
func (t *batch) heldFor(m *batchMessage) []holding { return t.held[len(t.held)-int(m.holds):] }

// negateDelay negates the x-delay header of a message that has waited. The result is a signed 32-bit
// integer (amqp-behaviour §3.5), or a 64-bit one if it does not fit.
func negateDelay(header []byte) []byte {
	return message.EditHeaders(header, func(t amqp.Table) amqp.Table {
		ms, _ := exchange.Delay(t.Append(nil)[4:])
		if ms > math.MaxInt32 {
			return t.With("x-delay", amqp.Long(-ms))
		}
		return t.With("x-delay", amqp.Int32(int32(-ms)))
	})
}
