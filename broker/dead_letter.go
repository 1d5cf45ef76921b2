package broker

import (
	"cmp"
	"iter"
	"log/slog"
	"slices"
	"sync"

	"amqpd/amqp"
	"amqpd/broker/xdeath"
	"amqpd/exchange"
	"amqpd/message"
	"amqpd/policy"
	"amqpd/queue"
	"amqpd/store"
)

// Dead letters are gathered under the lock of the queue in which they died, and published without
// any. The log keeps them as entries of that queue until their new queues are in it, so a crash shows
// a letter in both queues and never in neither. Letters that die on the way are published in the next round;
// Deaths.Cycle ends cycles. Letters that cannot arrive yet wait (dead_letter_waiting.go). A goroutine that
// performs effects and reads no connection calls publishLetters before its batch ends.

// letterTarget is where a queue's dead letters go.
type letterTarget struct {
	on          bool
	atLeastOnce bool // a letter is kept until every queue that should have it has it
	exchange    string
	key         string
	hasKey      bool
}

// newLetterTarget reads a queue's settings. A key that is longer than a routing key can
// be, which earlier releases took, is as good as none.
func newLetterTarget(s policy.Settings) letterTarget {
	return letterTarget{
		on: s.DeadLetter, exchange: s.DeadLetterExchange, key: s.DeadLetterKey,
		hasKey:      s.HasDeadLetterKey && len(s.DeadLetterKey) <= policy.MaxName,
		atLeastOnce: s.AtLeastOnce(),
	}
}

// dead is a message that left a queue for its dead-letter exchange. It owns a
// reference to its bytes.
type dead struct {
	queue.Dead
	q    *localQueue
	from letterTarget

	fate        fate
	wanted, got int      // queues that it was offered to, and those that took it
	has         []uint64 // queues, and exchanges that delay, that have it, where it may be offered again
	again       bool     // a queue that it is offered to may have it already
	to          uint64   // the only queue that it is for; 0: it is to be routed
	lacks       []lack   // queues that get it later, if it is not at least once
}

// lack is a queue that has yet to get a letter.
type lack struct {
	queue uint64
	again bool // it may have it
}

// fate is what became of an attempt to publish a dead letter.
type fate uint8

const (
	offered  fate = iota // published: the queues say whether it is done with
	lost                 // there is nothing to publish, and never will be
	stuck                // it has to wait for the disk that has it, or for a queue
	unrouted             // it has to wait for news of where it is to go
)

// took notes that a queue has the letter.
func (d *dead) took(queue uint64) {
	d.got++
	if d.from.atLeastOnce {
		d.has = append(d.has, queue)
	}
}

// misses notes that a queue's node was not there to say whether it has the letter; again: it may.
func (d *dead) misses(queue uint64, again bool) {
	if !d.from.atLeastOnce {
		d.lacks = append(d.lacks, lack{queue, again})
		return
	}
	d.fate = stuck // it stays where it died, and comes again
	d.has = slices.DeleteFunc(d.has, func(q uint64) bool { return q == queue })
	d.again = d.again || again
}

// done tells whether its old queue may forget the letter. One that is published at least once was taken by
// every queue that it leads to, and leads to one; any other was offered to those that are there.
func (d *dead) done() bool {
	switch {
	case d.fate != offered:
		return d.fate == lost
	case !d.from.atLeastOnce:
		return len(d.lacks) == 0
	}
	return d.got == d.wanted && len(d.has) > 0
}

// gatherLetters takes the dead letters out of fx. In the log they stay entries of the queue
// until they are published; it returns the numbers that the log may forget at once.
// REQUIRES q.mu.
func (t *batch) gatherLetters(q *localQueue, fx *queue.Effects) (gone []store.Range) {
	t.b.kinds.noteLetters(q, fx.DeadLetter)
	for i := range fx.DeadLetter {
		if d := &fx.DeadLetter[i]; d.Stays {
			t.b.store.Retain(d.Pos, 1)
		}
	}
	if x := q.waiting[0]; x != nil && (q.letters.atLeastOnce || x.unrouted) {
		x.add(fx.DeadLetter) // behind those that wait, lest they overtake them
	} else {
		for _, d := range fx.DeadLetter {
			t.dead = append(t.dead, dead{Dead: d, q: q, from: q.letters, again: q.sentBefore(d.Seq, d.Seen)})
		}
	}
	return without(fx.Settled, logged(fx.DeadLetter))
}

// sentBefore tells whether an entry may have gone to other queues under who had the queue before, or before
// this start. seen: a consumer or another queue may have had it. REQUIRES mu.
func (q *localQueue) sentBefore(seq uint64, seen bool) bool {
	return seen && seq < q.older && (q.b.cluster != nil || q.letters.atLeastOnce || q.b.store.Unclean())
}

// publishLetters publishes the dead letters gathered so far and those that follow from
// them. It is called without a queue's lock.
func (t *batch) publishLetters() {
	for len(t.dead) > 0 {
		letters := t.dead
		t.dead = nil
		t.offer(letters)
		for some := range byQueue(letters) {
			some[0].q.conclude(t, some)
		}
	}
}

// byQueue yields the stretches of letters that died in one queue.
func byQueue(letters []dead) iter.Seq[[]dead] {
	return func(yield func([]dead) bool) {
		for len(letters) > 0 {
			n := 1
			for n < len(letters) && letters[n].q == letters[0].q {
				n++
			}
			if !yield(letters[:n]) {
				return
			}
			letters = letters[n:]
		}
	}
}

// conclude ends the letters of the queue that are done with, and keeps the others
// as long as it is there itself.
func (q *localQueue) conclude(t *batch, letters []dead) {
	var gone []store.Range
	left := letters[:0]
	for i := range letters {
		if d := &letters[i]; d.done() {
			gone = t.endLetter(d, gone)
		} else {
			left = append(left, *d)
		}
	}
	if len(left) > 0 && !q.keep(t, left) {
		for i := range left {
			gone = t.endLetter(&left[i], gone)
		}
	}
	if len(gone) > 0 {
		q.mu.Lock()
		q.forget(t, gone)
		q.mu.Unlock()
	}
}

// forget ends letters that the queue's log, or in a cluster the queue itself, still has. REQUIRES mu.
func (q *localQueue) forget(t *batch, gone []store.Range) {
	gone = joined(gone)
	switch {
	case q.gone: // with the queue, or they are the next leader's
	case q.b.cluster != nil:
		q.core.EndLetters(gone, &t.fx)
		t.perform(q)
	default:
		t.log.Settle(q.core.ID(), gone)
	}
}

// endLetter gives up the reference of a letter, and adds its number to those that
// the log is to forget.
func (t *batch) endLetter(d *dead, gone []store.Range) []store.Range {
	if d.from.atLeastOnce && d.fate == offered && d.done() {
		t.b.lettersTaken.Add(1)
	}
	t.released = append(t.released, d.Pos)
	if d.Persistent || d.Stays {
		gone = append(gone, store.Range{From: d.Seq, To: d.Seq})
	}
	return gone
}

// offer publishes dead letters, each of which then says what became of it.
func (t *batch) offer(letters []dead) {
	if t.b.uninformed() {
		for i := range letters {
			letters[i].fate = unrouted
		}
		return
	}
	copied := false
	for some := range byQueue(letters) {
		copied = copied || some[0].q.copied.Load()
		last := slices.MaxFunc(some, func(a, b dead) int { return cmp.Compare(a.Seq, b.Seq) }).Seq
		if !some[0].q.departs(t, last) {
			for i := range some {
				some[i].again = true
			}
		}
	}
	for i := range letters {
		t.deadLetter(&letters[i])
		if t.full() {
			t.publishGathered()
		}
	}
	t.publishGathered()
	if copied { // copies are about to forget the letters, and their disks may be faster than this one
		t.b.awaitDurable(t.b.store.End())
	}
}

// logged lists the numbers under which the log knows dead letters, in order.
func logged(letters []queue.Dead) (seqs []uint64) {
	for i := range letters {
		if letters[i].Persistent {
			seqs = append(seqs, letters[i].Seq)
		}
	}
	slices.Sort(seqs)
	return seqs
}

// deadLetter gathers one dead letter for the queues that its dead-letter
// exchange leads to (amqp-behaviour §5.8).
func (t *batch) deadLetter(d *dead) {
	d.fate, d.wanted, d.got, d.lacks = lost, 0, 0, nil
	if !d.from.on {
		return
	}
	payload, err := d.q.read(t.reader, d.Seq, d.Pos)
	if err != nil {
		if !d.q.unreadable(&queue.Delivery{Seq: d.Seq, Pos: d.Pos}, false, err) {
			d.fate = stuck
		}
		return
	}
	m, deaths, err := d.message(payload, t.now)
	if err != nil { // it was checked when it was published, so this is damage that no checksum tells
		t.b.log.Error("dead letter is dropped: its properties cannot be read", slog.String("vhost", d.q.vhost.name),
			slog.String("queue", d.q.name), slog.Uint64("seq", d.Seq), slog.Any("error", err))
		return
	}
	d.fate = offered
	if d.to != 0 {
		if q := t.b.queueByID(d.to); q != nil && !d.unavailable(q) {
			m.takeOwn()
			t.addOwn(m, []*queueRef{q})
		}
		return
	}
	queues, err := t.routeOwn(d.q.vhost, d.from.exchange, &m)
	if err != nil {
		return // the dead-letter exchange does not exist: dropped, unless it is to go at least once (amqp-behaviour §5.8)
	}
	queues = slices.DeleteFunc(queues, func(q *queueRef) bool {
		return deaths.Cycle(q.name, d.Reason.String()) || slices.Contains(d.has, q.id) || d.behind(q.id) || d.unavailable(q)
	})
	d.wanted = len(queues)
	t.holdOnce(&m)
	if len(queues) > 0 || m.holds > 0 {
		t.addOwn(m, queues)
	}
}

// message makes of a stored message that died what its dead-letter exchange gets, and tells all its
// deaths.
func (d *dead) message(payload []byte, now int64) (m batchMessage, deaths xdeath.Deaths, err error) {
	env, header, body, _ := message.SplitWithBCC(payload)
	name, key, err := amqp.SplitEnvelope(env)
	if err != nil {
		return m, nil, err
	}
	died := xdeath.Death{Reason: d.Reason.String(), Queue: d.q.name, Exchange: string(name), Key: string(key), At: now / 1000}
	m = batchMessage{body: slices.Clone(body), ttl: -1, letter: d, again: d.again, elsewhere: d.from.atLeastOnce}
	if m.header, deaths, err = died.Record(header, d.from.hasKey); err != nil {
		return m, nil, err
	}
	target := died.Key
	if d.from.hasKey {
		target = d.from.key
	}
	m.env, err = amqp.AppendEnvelope(nil, d.from.exchange, target)
	return m, deaths, err
}

// holdOnce leaves a letter that is to go at least once with those exchanges that delay and do not have it yet.
func (t *batch) holdOnce(m *batchMessage) {
	d := m.letter
	if m.holds == 0 || !d.from.atLeastOnce {
		return
	}
	held := t.heldFor(m)
	left := slices.DeleteFunc(held, func(h holding) bool { return slices.Contains(d.has, h.exchange.id) })
	for _, h := range left {
		d.has = append(d.has, h.exchange.id)
	}
	t.held = t.held[:len(t.held)-len(held)+len(left)]
	m.holds = int32(len(left))
}

// behind tells whether older letters of its queue wait for another one, and has this one wait as well.
func (d *dead) behind(queue uint64) bool {
	if d.from.atLeastOnce || d.q.b.cluster == nil || d.q.b.lettersWaiting.Load() == 0 {
		return false
	}
	d.q.mu.Lock()
	wait := d.q.waiting[queue] != nil
	d.q.mu.Unlock()
	if wait {
		d.misses(queue, false)
	}
	return wait
}

// unavailable tells whether a queue lacks a copy without which it confirms nothing, and has the letter wait for
// that. To publish it would hold up a client, or all timers.
func (d *dead) unavailable(q *queueRef) bool {
	if !q.copied.Load() || !d.q.b.state.View().Minority(q.id) {
		return false
	}
	d.misses(q.id, d.again)
	return true
}

// routeOwn routes a message of the broker's own from an exchange, reads its traits and
// hides its BCC header. The queues are good until the batch's next route.
func (t *batch) routeOwn(v *vhost, name string, m *batchMessage) ([]*queueRef, error) {
	return t.routeBy(v, name, m, true)
}

// routeBy is routeOwn, with senderKeys also by the headers CC and BCC.
func (t *batch) routeBy(v *vhost, name string, m *batchMessage, senderKeys bool) ([]*queueRef, error) {
	p, cc, bcc, refusal := m.takeOwn()
	if refusal != nil || !senderKeys {
		cc, bcc = exchange.Keys{}, exchange.Keys{}
	}
	_, key, err := amqp.SplitEnvelope(m.env)
	if err != nil {
		return nil, err
	}
	t.routing = exchange.Message{
		Key: key, Headers: p.Headers, CC: cc, BCC: bcc, MessageID: p.MessageID, CorrelationID: p.CorrelationID,
		Timestamp: p.Timestamp, HasTimestamp: p.Has(amqp.FlagTimestamp),
	}
	return v.route(t, name, &t.routing, &t.routed, m)
}

// takeOwn reads the traits of a message of the broker's own and the keys that its sender has added, and
// hides its BCC header.
func (m *batchMessage) takeOwn() (p amqp.Properties, cc, bcc exchange.Keys, refusal *amqp.Error) {
	p = m.takeTraits()
	if cc, bcc, refusal = exchange.SenderKeys(p.Headers); bcc.Present() {
		m.hideBCC()
	}
	return p, cc, bcc, refusal
}

// postponed publishes dead letters in the goroutine of the timers that were found in one that
// must not publish: the committer's, because everybody waits for it, and any other that
// happened to write to a socket.
type postponed struct {
	b     *Broker
	timer timer

	mu       sync.Mutex
	dead     []dead // guarded by mu
	arranged bool   // guarded by mu: timer is set
}

func (f *postponed) init(b *Broker) {
	f.b = b
	f.timer.run = f.publish
}

// take takes the dead letters of t over. It is called without locks.
func (f *postponed) take(t *batch) {
	if len(t.dead) == 0 {
		return
	}
	f.mu.Lock()
	f.dead = append(f.dead, t.dead...)
	arranged := f.arranged
	f.arranged = true
	f.mu.Unlock()
	clear(t.dead)
	t.dead = t.dead[:0]
	if !arranged {
		f.b.timers.set(&f.timer, t.now)
	}
}

// publish publishes the letters that were taken over.
func (f *postponed) publish(t *batch) {
	f.mu.Lock()
	t.dead = append(t.dead, f.dead...)
	f.dead, f.arranged = nil, false
	f.mu.Unlock()
	t.b.store.Throttle()
	t.publishLetters()
}
