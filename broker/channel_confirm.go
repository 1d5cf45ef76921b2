package broker

import (
	"slices"
	"sync"
	"time"

	"amqpd/amqp"
	"amqpd/protocol"
	"amqpd/store"
)

// confirmRun is a run of publishes with the same outcome. It covers the tags after the previous run,
// up to and including upTo.
type confirmRun struct {
	upTo   uint64
	lsn    store.LSN // store position that must be durable first, or 0
	remote *ackList  // acks from other nodes that must arrive first, or nil
	nack   bool
}

// lateRun is an overtaken run, which starts at the tag from.
type lateRun struct {
	confirmRun
	from uint64
}

const (
	// overtakeAfter is how long a run may wait for another node before later runs overtake it.
	overtakeAfter = 200 * time.Millisecond
	// overtakeCheck is the interval at which waiting runs are checked without an ack having arrived.
	overtakeCheck = 50 * time.Millisecond
)

// confirms holds a channel's pending publisher confirms. They are sent in publish order, combined into
// runs, and each after the basic.return of its message (amqp-behaviour §5.2). The one exception to the
// order is a run that waits too long for another node: later runs overtake it.
type confirms struct {
	// The reader owns selected, which means confirm mode, and published, the tag of the last publish.
	selected  bool
	published uint64

	pending []confirmRun // guarded by out.Mu; upTo increases, and lsn never decreases
	highest store.LSN    // guarded by out.Mu: the highest lsn of any run so far
	sent    uint64       // guarded by out.Mu: last tag confirmed, nacked or overtaken
	late    []lateRun    // guarded by out.Mu: overtaken runs, in order
	stalled map[any]bool // guarded by out.Mu: destinations that late waits for; see remoteAcks.to
	waits   bool         // guarded by out.Mu: the channel is in conn.lists.awaiting
	nacked  []uint64     // guarded by out.Mu: tags that other nodes nacked, in order

	// Numbers of confirmed and nacked publishes, for statistics. Guarded by out.Mu.
	acked, refused uint64

	// Hooks for publishers to streams, or nil. They are called under out.Mu, which guards them.
	afterNack func()                    // called once
	counted   func(n uint64, nack bool) // called for each run
}

// add records the outcome of the publishes up to tag upTo. A run waits for the store at least as long
// as the run before it. REQUIRES out.Mu.
func (c *confirms) add(upTo uint64, lsn store.LSN, nack bool, remote *ackList) {
	c.highest = max(c.highest, lsn)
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
func (r *confirmRun) ready(durable store.LSN) bool {
	r.remote = r.remote.incomplete()
	return r.lsn <= durable && r.remote == nil
}

// outstanding reports whether some publishes have no outcome yet. REQUIRES out.Mu.
func (c *confirms) outstanding() bool { return len(c.pending)+len(c.late) > 0 }

// emit encodes the acks and nacks for channel ch that are ready once the store is durable up to
// durable, and appends them to b. Of the late runs it checks only the oldest. REQUIRES out.Mu.
func (c *confirms) emit(b []byte, enc protocol.Encoder, ch uint16, durable store.LSN) []byte {
	for len(c.late) > 0 && c.late[0].ready(durable) {
		b = c.appendRun(b, enc, ch, c.late[0], false)
		if c.late = c.late[1:]; len(c.late) == 0 {
			c.late, c.stalled = nil, nil
		}
	}
	n := 0
	for ; n < len(c.pending); n++ {
		run := &c.pending[n]
		more := n+1 < len(c.pending)
		if !run.ready(durable) {
			if !more || !c.overtake(run) {
				break
			}
			continue
		}
		if more && c.pending[n+1].nack == run.nack && c.pending[n+1].ready(durable) {
			continue
		}
		b = c.appendRun(b, enc, ch, lateRun{*run, c.sent + 1}, len(c.late) > 0)
		c.sent = run.upTo
	}
	c.pending = slices.Delete(c.pending, 0, n)
	return b
}

// overtake moves the first unanswered run to late if it has waited too long for a destination, or if an
// earlier run still waits for the same one. REQUIRES out.Mu.
func (c *confirms) overtake(run *confirmRun) bool {
	if run.remote == nil {
		return false // it only waits for the local disk, as the later runs do
	}
	if a := run.remote.acks; !c.stalled[a.to] && !a.overdue() {
		return false
	}
	c.addLate(lateRun{*run, c.sent + 1})
	c.sent = run.upTo
	return true
}

// addLate appends a run that is not ready to late. A destination counts as stalled only while one of its
// runs is overdue, so the order returns when it recovers. REQUIRES out.Mu.
func (c *confirms) addLate(run lateRun) {
	c.late = append(c.late, run)
	if run.remote != nil && run.remote.acks.overdue() {
		if c.stalled == nil {
			c.stalled = map[any]bool{}
		}
		c.stalled[run.remote.acks.to] = true
	}
}

// emitLate is emit for all late runs, which complete in any order if they wait for several
// destinations. REQUIRES out.Mu.
func (c *confirms) emitLate(b []byte, enc protocol.Encoder, ch uint16, durable store.LSN) []byte {
	all := c.late
	c.late = all[:0]
	clear(c.stalled)
	for _, run := range all {
		if run.ready(durable) {
			b = c.appendRun(b, enc, ch, run, len(c.late) > 0)
		} else {
			c.addLate(run)
		}
	}
	clear(all[len(c.late):])
	return b
}

// appendRun appends the outcome of a run, with a nack for each of its publishes that another node
// nacked. overtakes means that an earlier publish has no outcome yet. REQUIRES out.Mu.
func (c *confirms) appendRun(b []byte, enc protocol.Encoder, ch uint16, run lateRun, overtakes bool) []byte {
	report := func(upTo uint64, nack bool) {
		if upTo < run.from {
			return
		}
		if nack {
			c.refused += upTo - run.from + 1
		} else {
			c.acked += upTo - run.from + 1
		}
		if c.counted != nil {
			c.counted(upTo-run.from+1, nack)
		}
		if nack && c.afterNack != nil {
			c.afterNack()
			c.afterNack = nil
		}
		b = enc.AppendConfirm(b, ch, protocol.Confirm{First: run.from, Last: upTo, Nack: nack, Overtakes: overtakes})
		run.from = upTo + 1
	}
	first, _ := slices.BinarySearch(c.nacked, run.from)
	end := first
	for ; end < len(c.nacked) && c.nacked[end] <= run.upTo; end++ {
		report(c.nacked[end]-1, run.nack)
		for end+1 < len(c.nacked) && c.nacked[end+1] == c.nacked[end]+1 && c.nacked[end+1] <= run.upTo {
			end++ // one frame for all, because some clients scan their unconfirmed publishes for each
		}
		report(c.nacked[end], true)
	}
	if first == 0 {
		c.nacked = c.nacked[end:] // the usual case needs no copy
	} else {
		c.nacked = slices.Delete(c.nacked, first, end)
	}
	report(run.upTo, run.nack)
	return b
}

// nack records that another node nacked a publish. REQUIRES out.Mu.
func (c *confirms) nack(tag uint64) {
	if i, known := slices.BinarySearch(c.nacked, tag); !known {
		c.nacked = slices.Insert(c.nacked, i, tag)
	}
}

// sendConfirms writes the confirms that are ready on the given channels, and lists the channels that
// still wait. REQUIRES c's out.Mu.
func (c *conn) sendConfirms(chs []*channel) {
	durable := c.b.store.Durable()
	for _, ch := range chs {
		c.out.SetTail(ch.confirms.emit(c.out.Tail(confirmRoom), c.codec, ch.id, durable))
		c.await(ch)
	}
}

// await keeps ch in c.awaiting for as long as it has pending confirms. REQUIRES c's out.Mu.
func (c *conn) await(ch *channel) {
	c.scheduleOvertaking(ch)
	waits := ch.confirms.outstanding()
	switch {
	case waits && !ch.confirms.waits:
		c.lists.awaiting = append(c.lists.awaiting, ch)
	case !waits && ch.confirms.waits:
		c.lists.awaiting = slices.DeleteFunc(c.lists.awaiting, func(a *channel) bool { return a == ch })
	}
	ch.confirms.waits = waits
}

// scheduleOvertaking starts the periodic check if one of ch's runs is late or may become so. REQUIRES c's
// out.Mu.
func (c *conn) scheduleOvertaking(ch *channel) {
	k := &ch.confirms
	if !c.lists.overtaking && (len(k.late) > 0 || len(k.pending) > 1 && k.pending[0].remote != nil) {
		c.lists.overtaking = true
		time.AfterFunc(overtakeCheck, c.checkOvertaking)
	}
}

// checkOvertaking sends the confirms that no ack or commit would send: those behind a run that has
// become late, and those of late runs other than the oldest.
func (c *conn) checkOvertaking() {
	o, durable := &c.out, c.b.store.Durable()
	o.Mu.Lock()
	c.lists.overtaking = false
	for _, ch := range c.lists.awaiting {
		if len(ch.confirms.late) > 0 && !o.Closed() {
			o.SetTail(ch.confirms.emitLate(o.Tail(confirmRoom), c.codec, ch.id, durable))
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
	ch.confirms.pending, ch.confirms.late, ch.confirms.stalled, ch.confirms.nacked = nil, nil, nil, nil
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
		c.b.store.Kick()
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
		if next := ch.confirms.nextLSN(); !waits || next < first {
			first, waits = next, true
		}
		last = max(last, ch.confirms.highest)
	}
	return first, last, waits
}

// nextLSN returns the store position that the next run in order waits for. REQUIRES out.Mu.
func (c *confirms) nextLSN() store.LSN {
	switch {
	case len(c.pending) > 0:
		return c.pending[0].lsn
	case len(c.late) > 0:
		return c.late[len(c.late)-1].lsn
	}
	return 0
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
		o.SetTail(ch.confirms.emit(o.Tail(confirmRoom), c.codec, ch.id, durable))
		if ch.confirms.waits = ch.confirms.outstanding(); ch.confirms.waits {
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
