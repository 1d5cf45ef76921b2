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
	// delayTurn is how many delayed messages of one exchange are moved in one turn.
	delayTurn = batchMessages
	// delayAside is how long, in milliseconds, a message that need not survive stays in
	// memory. A durable exchange writes those that it keeps longer to the log like any
	// other message, and a restart drops them: memory holds what is soon due and no
	// more.
	delayAside = 10_000
	// delayAgain is how long, in milliseconds, a message that the disk does not give, or that
	// others may have made bindings for, stays before it is tried again.
	delayAgain = 1000
	// flagMortal marks, in the log, entries of messages that a restart drops.
	flagMortal = store.FlagRedelivered << 1
)

// delays moves the delayed messages of the node, under one timer.
type delays struct {
	timers  timers
	pending atomic.Int64 // messages that all exchanges keep
}

func (d *delays) init(b *Broker) { d.timers.init(b) }

// delayedExchange is what one x-delayed-message exchange keeps back, with the log's
// number for it. Persistent messages of a durable exchange have entries there,
// as in a queue, and survive restarts; all others are gone with the process.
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
	armed   int64             // guarded by mu: when timer is due; 0 not set
	gone    bool              // guarded by mu: the exchange was deleted

	// The rest is tick's alone.
	taken []schedule.Entry
	sent  []int            // for each message of the batch its index in taken
	later []schedule.Entry // what goes back to pending
	debts debts
	// doubt: messages that were due by then may have reached their queues before a crash.
	doubt int64
}

// holding is a message of a batch that an exchange is to keep.
type holding struct {
	exchange *delayedExchange
	msg      int32 // index into batch.msgs; -1 until it is there
	ms       int64
	header   []byte // content header payload; with BCC, which counts when the message is due
}

// newDelayedExchange starts an exchange that delays.
func newDelayedExchange(v *vhost, name string, id uint64, durable bool) *delayedExchange {
	d := &delayedExchange{b: v.b, vhost: v, name: name, id: id, durable: durable, next: 1}
	d.timer.run = d.tick
	return d
}

// delayedExchange returns what the exchange of that name keeps, nil if it is none that does.
func (v *vhost) delayedExchange(name string) *delayedExchange {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.delayed[name]
}

// restore takes back what the log kept, and drops what was in it for want of memory.
func (d *delayedExchange) restore(p *recovering) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var mortal []schedule.Entry
	now, unclean := d.b.clock(), d.b.store.Unclean()
	next := d.b.store.RecoveredEach(d.id, func(some []store.Entry) {
		for i := range some {
			e := schedule.Entry{Due: some[i].Expiry, Seq: some[i].Seq, Pos: uint64(some[i].Pos)}
			queue, owed := owedTo(&some[i])
			switch {
			case some[i].Flags&flagMortal != 0:
				mortal = append(mortal, e)
				continue
			case owed:
				e.Due = d.debts.raise(queue, now)
				d.debts.note(e.Seq, owing{queue: queue, again: true})
			case e.Due <= now && (unclean || some[i].Flags&store.FlagRedelivered != 0):
				d.doubt = now
			}
			d.pending.Add(e)
		}
		p.took(len(some))
	})
	d.next = max(next, 1)
	if unclean && d.pending.Len() > 0 {
		d.b.store.Delivered(d.id, next) // it is in doubt at the next start, too
	}
	d.b.delays.pending.Add(int64(d.pending.Len() + len(mortal)))
	d.forget(mortal)
	d.arm()
}

// holdBack leaves the batch's delayed messages with their exchanges. Confirms of
// those that survive wait for the log.
func (t *batch) holdBack() {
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

// hold takes in messages of a batch. REQUIRES mu.
func (d *delayedExchange) hold(t *batch, hs []holding) {
	if d.gone {
		return
	}
	for _, h := range hs {
		if h.msg < 0 {
			continue // refused after it was routed
		}
		m := &t.msgs[h.msg]
		// The clock shows whole milliseconds: one more, lest the message is early.
		e := schedule.Entry{Due: t.now + h.ms + 1, Seq: d.next}
		d.next++
		if d.durable && (m.persistent || h.ms > delayAside) {
			pos := t.log.PutDurable(m.env, h.header, m.body)
			entry := store.Entry{Seq: e.Seq, Pos: pos, Expiry: e.Due, Size: uint32(len(m.body))}
			if !m.persistent {
				entry.Flags = flagMortal
			}
			t.entries = append(t.entries, entry)
			e.Pos, m.logged = uint64(pos), m.logged || m.persistent
		} else {
			e.Pos = uint64(t.b.store.PutTransient(m.env, h.header, m.body))
		}
		d.pending.Add(e)
		d.b.delays.pending.Add(1)
	}
	if len(t.entries) > 0 {
		t.log.Enqueue(d.id, t.entries)
		t.entries = t.entries[:0]
	}
	d.arm()
}

// arm sets the timer to the soonest message. REQUIRES mu.
func (d *delayedExchange) arm() {
	due, ok := d.pending.Next()
	if !ok || d.gone || d.armed != 0 && d.armed <= due {
		return
	}
	d.armed = due
	d.b.delays.timers.set(&d.timer, due)
}

// tick moves messages that are due on, in batches that are bounded in number and
// bytes. A message is gone from the log after it is in the log elsewhere: a
// crash in between repeats it.
func (d *delayedExchange) tick(t *batch) {
	waits := d.b.uninformed()
	d.mu.Lock()
	if waits {
		d.armed = t.now + delayAgain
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
					delete(d.debts.owed, e.Seq)
				}
			}
			d.forget(d.taken[moved : i+1])
			moved = i + 1
		}
	}
	t.flushDirty()
	d.putBack()
}

// postpone has a message come again.
func (d *delayedExchange) postpone(e *schedule.Entry, due int64) {
	d.later = append(d.later, schedule.Entry{Due: due, Seq: e.Seq, Pos: e.Pos})
	e.Pos = 0
}

// publish gives messages that are due to their queues. It owes them to those whose node is away.
func (d *delayedExchange) publish(t *batch) {
	t.throttle()
	t.tick()
	t.tellQueues()
	t.awaitOthers(false)
	for i := range t.msgs {
		if m := &t.msgs[i]; m.absent {
			d.owe(t, &d.taken[d.sent[i]], m, t.queueOf(int32(i)).id)
		}
	}
	d.keepDebts(t)
	t.outcomes()
	t.reset()
	t.publishLetters()
	t.finish()
	d.sent = d.sent[:0]
}

// putBack takes in again what could not be moved, and sets the timer again.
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
	if !d.gone {
		d.b.delays.pending.Add(int64(len(d.later)))
		d.arm()
	}
	d.later = emptied(d.later)
}

// release routes a delayed message from its exchange, with the bindings of now
// and x-delay negated (amqp-behaviour §3.5), or gives it to the queue that it is owed to.
// One that the disk does not give now comes again; one that is lost for good goes.
func (d *delayedExchange) release(t *batch, e *schedule.Entry) {
	o := d.debts.owed[e.Seq]
	owed := o.queue != 0
	if owed && d.debts.queues[o.queue].at > t.now { // its node was away a moment ago
		d.postpone(e, d.debts.queues[o.queue].at)
		return
	}
	again := o.again || !owed && e.Due <= d.doubt
	pos := store.Pos(e.Pos)
	payload, err := t.reader.Read(pos)
	if err != nil {
		switch lost := d.b.unreadable(err, slog.String("vhost", d.vhost.name), slog.String("exchange", d.name),
			slog.Uint64("seq", e.Seq), slog.Any("position", pos)); {
		case !lost:
			if again {
				d.debts.note(e.Seq, owing{o.queue, true})
			}
			d.postpone(e, t.now+delayAgain)
		case owed:
			d.debts.lower(o.queue)
		}
		return
	}
	env, header, body, _ := message.SplitWithBCC(slices.Clone(payload))
	m := batchMessage{env: env, header: negateDelay(header), body: body, ttl: -1, again: again}
	if owed {
		d.debts.lower(o.queue)
		if q := d.b.queueByID(o.queue); q != nil {
			m.takeOwn()
			t.addOwn(m, []*queueRef{q})
		}
		return
	}
	queues, err := t.routeOwn(d.vhost, d.name, &m)
	if err != nil {
		return // the exchange was deleted, and the message goes with it
	}
	n := len(queues)
	queues = slices.DeleteFunc(queues, func(q *queueRef) bool {
		_, behind := d.debts.queues[q.id]
		if behind { // lest it overtakes what the queue is owed
			d.owe(t, e, &m, q.id)
		}
		return behind
	})
	if n == 0 || len(queues) > 0 || m.holds > 0 {
		t.addOwn(m, queues)
	}
}

// forget lets go of messages that went their way; Pos is 0 of those that did not.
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
		d.b.store.Settle(d.id, joined(logged))
	}
	slices.Sort(released)
	d.b.store.ReleaseAll(released)
}

// remove drops what a deleted exchange keeps.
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

// Delayed is the number of messages that all x-delayed-message exchanges of the
// node keep back. Safe from any goroutine.
func (b *Broker) Delayed() int { return int(b.delays.pending.Load()) }

// DelayedBy is the number of messages that one x-delayed-message exchange keeps
// back, which management shows as messages_delayed, and about how many bytes of
// memory the node needs to know when they are due; their own lie in the store.
// ok is false for an exchange that is not there or of another type. Safe from
// any goroutine.
func (b *Broker) DelayedBy(vhost, exchange string) (messages, octets int, ok bool) {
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

// holdFor notes that the message being routed is to stay with exchanges for a
// while. It comes before add, or before the transaction takes the message.
func (t *batch) holdFor(v *vhost, holds []exchange.Hold, m *batchMessage) {
	for _, h := range holds {
		if d := v.delayedExchange(h.Exchange); d != nil {
			t.held = append(t.held, holding{exchange: d, msg: -1, ms: h.Milliseconds, header: m.header})
			m.holds++
		}
	}
}

// heldFor lists what exchanges are to hold of a message that was routed last.
func (t *batch) heldFor(m *batchMessage) []holding { return t.held[len(t.held)-int(m.holds):] }

// negateDelay rewrites x-delay of a message that has waited, as a signed 32-bit
// integer (amqp-behaviour §3.5), or as a 64-bit one where that is too small.
func negateDelay(header []byte) []byte {
	return message.EditHeaders(header, func(t amqp.Table) amqp.Table {
		ms, _ := exchange.Delay(t.Append(nil)[4:])
		if ms > math.MaxInt32 {
			return t.With("x-delay", amqp.Long(-ms))
		}
		return t.With("x-delay", amqp.Int32(int32(-ms)))
	})
}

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
