package broker

import (
	"cmp"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/overdue"
	"amqpd/internal/broker/queues/seqrange"
	"amqpd/internal/broker/stats/clientrate"
	"amqpd/queue"
	"amqpd/store"
)

// settled collects the deliveries that one method settles for one source; see outstanding.number.
type settled struct {
	src    *source
	ranges []store.Range
}

// settle settles the delivery with the given tag, or with multiple all up to it. An unknown tag
// settles nothing (amqp-behaviour §5.5).
func (ch *channel) settle(id amqp.MethodID, tag uint64, multiple bool, how queue.Settlement) error {
	o := &ch.c.out
	o.Mu.Lock()
	from, to, ok := ch.unacked.span(tag, multiple)
	if !ok {
		o.Mu.Unlock()
		ch.c.refusals.autoAck = ch.hasNoAckConsumer()
		return amqp.PreconditionFailed(id, "unknown delivery tag %d", tag).Because(amqp.CauseUnknownTag)
	}
	ch.gatherSpan(from, to, how)
	o.Mu.Unlock()
	ch.settleGathered(how)
	return nil
}

// gatherSpan adds the deliveries in the slots [from, to) to the current settlement, or to the
// transaction. REQUIRES out.Mu.
func (ch *channel) gatherSpan(from, to int, how queue.Settlement) {
	u := &ch.unacked
	ch.forgetOld(ch.c.batch.now)
	counted := 0
	for i := from; i < to && u.live > 0; i++ {
		d := &u.list[i]
		if !d.waits() {
			continue
		}
		if ch.tx != nil {
			ch.tx.hold(d, how)
			continue
		}
		if d.src.claimable || d.src.stranded != nil { // saves the call on a single node
			ch.remember(d.src, d.seq, how)
		}
		counted += oneIf(d.src.counted)
		ch.gather(d)
		u.remove(i)
		if how == queue.Ack {
			ch.counts[Ack]++
		}
	}
	ch.counted.Add(-int64(counted))
}

// requeueAll requeues the channel's unacknowledged deliveries, except those that an open transaction
// has settled.
func (ch *channel) requeueAll() {
	o := &ch.c.out
	o.Mu.Lock()
	u := &ch.unacked
	for i := u.first; u.live > 0 && i < len(u.list); i++ {
		if u.list[i].waits() {
			ch.counted.Add(-int64(oneIf(u.list[i].src.counted)))
			ch.gather(&u.list[i])
			u.remove(i)
		}
	}
	o.Mu.Unlock()
	ch.settleGathered(queue.Requeue)
}

// gather adds o to the current settlement. A source's sequence numbers usually ascend, so they merge
// into ranges.
func (ch *channel) gather(o *outstanding) {
	if i := o.src.gathered; i < len(ch.acks) && ch.acks[i].src == o.src {
		s := &ch.acks[i]
		s.ranges = seqrange.Append(s.ranges, o.number())
		return
	}
	n := len(ch.acks)
	o.src.gathered = n
	if n < cap(ch.acks) {
		ch.acks = ch.acks[:n+1]
	} else {
		ch.acks = append(ch.acks, settled{})
	}
	s := &ch.acks[n]
	s.src, s.ranges = o.src, append(s.ranges[:0], store.Range{From: o.number(), To: o.number()})
}

// settleGathered applies the gathered settlements, and wakes consumers that the channel-wide limit
// held back. The messages of one queue are requeued or dead-lettered together, even if different
// consumers held them.
func (ch *channel) settleGathered(how queue.Settlement) {
	if ch.readStreams {
		ch.settleStreams(how)
	}
	if ch.c.b.cluster != nil || ch.timeouts.TookBack {
		ch.settleRemote(how)
	}
	if how != queue.Ack && len(ch.acks) > 1 {
		slices.SortStableFunc(ch.acks, func(a, b settled) int { return cmp.Compare(a.src.queue.id, b.src.queue.id) })
	}
	for left := ch.acks; len(left) > 0; {
		q, n := left[0].src.queue, 1
		for how != queue.Ack && n < len(left) && left[n].src.queue == q {
			n++
		}
		q.settle(ch.c.batch, left[:n], how)
		left = left[n:]
	}
	for i := range ch.acks {
		s := &ch.acks[i]
		s.src, s.ranges = nil, emptied(s.ranges)
	}
	ch.acks = ch.acks[:0]
	if ch.limit.Load() > 0 {
		ch.redispatch()
	}
}

// redispatch offers the room under the channel-wide limit to the consumers that wait for it, in turn.
func (ch *channel) redispatch() {
	if ch.remoteFirst = !ch.remoteFirst; ch.remoteFirst {
		ch.allowRemote()
	} else {
		defer ch.allowRemote()
	}
	ch.refused.Serve(ch.hasRoom, func(k *consumer) { k.queue.wake(ch.c.batch, k) })
}

// hasRoom reports whether the channel-wide limit may allow a delivery. A metered channel that has asked for room has none
// until the answer.
func (ch *channel) hasRoom() bool {
	limit := ch.limit.Load()
	return limit == 0 || ch.counted.Load() < limit && !ch.allowance.wanted.Load()
}

// source is the origin of a delivery: a local queue, a queue on another node, one that has lost its
// leader, or a stream. With none of these the delivery is lost: the queue has taken it back, and settling it
// has no effect.
type source struct {
	ref        *queueRef
	queue      *localQueue   // set for a local queue
	consumer   *consumer     // set for a local queue, except for basic.get
	remote     *relayChannel // set for a queue on another node
	stranded   *stranded     // set while the queue's next leader is awaited
	part       *streamPart   // set for a stream
	ownTimeout overdue.Own   // of the consumer
	// gathered is the source's index in channel.acks, during a settlement.
	gathered int
	// oldest is the time of its oldest delivery as of scanned; see heldSince. Both are guarded by out.Mu.
	oldest, scanned clientrate.Stamp

	counted    bool // the delivery counts against the channel-wide prefetch limit
	subscribed bool // it is a consumer's, and not from basic.get
	claimable  bool // this node claims the delivery from the queue's next leader
	served     bool // guarded by out.Mu: the consumer has had a delivery
	timedOut   bool // guarded by out.Mu: the queue has taken back its deliveries
}

// newSource returns a source for deliveries from a local queue to k, which is nil for basic.get.
func (ch *channel) newSource(q *localQueue, k *consumer, counted bool) *source {
	return &source{
		ref: q.queueRef, queue: q, consumer: k, counted: counted, subscribed: k != nil,
		claimable: q.b.cluster != nil && !ch.c.origin.relayed,
	}
}

// lost reports whether the source stands for deliveries that could not be claimed.
func (s *source) lost() bool {
	return s.queue == nil && s.remote == nil && s.stranded == nil && s.part == nil
}

// outstanding is an unacknowledged delivery.
type outstanding struct {
	tag      uint64
	src      *source // nil once it is settled
	seq      uint64  // the message's sequence number in its queue
	relayTag uint64  // the other node's delivery tag, if the queue is remote
	// held means that an uncommitted transaction has settled it. The client cannot settle the tag
	// again unless it rolls back (amqp-behaviour §6).
	held bool
	at   clientrate.Stamp // when it was delivered
}

// number returns the number by which o's source knows it.
func (o *outstanding) number() uint64 {
	if o.src.remote != nil {
		return o.relayTag
	}
	return o.seq
}

// unacked lists a channel's unacknowledged deliveries by delivery tag.
//
//	list   [ - ][ - ][ 17 ][ 18 ][ - ][ 20 ][ 95 ]     next 96
//	                   ^ first
//
// A settled delivery leaves a gap, and the gaps are removed when the slice is full. So one old
// delivery costs one slot, and not a slot for every later tag. Deliveries with automatic
// acknowledgement get a tag but no slot.
//
// Tags ascend, and list[first] is unacknowledged unless the list is empty. Guarded by the connection's
// out.Mu.
type unacked struct {
	next  uint64 // the next tag; tags start at 1
	list  []outstanding
	first int
	live  int // number of unacknowledged deliveries

	now     clientrate.Stamp // see setTime
	scanned clientrate.Stamp // see heldSince
}

// setTime sets the time, in unix ms, of the deliveries that are pushed next.
func (u *unacked) setTime(now int64) { u.now = clientrate.StampOf(now) }

// newUnacked returns an empty list whose first tag is 1.
func newUnacked() unacked { return unacked{next: 1} }

// tag issues the next delivery tag without a slot, for automatic acknowledgement.
func (u *unacked) tag() uint64 {
	u.next++
	return u.next - 1
}

// push adds a delivery and returns its tag. It takes the fields of outstanding one by one, because copying
// a struct that has just been filled stalls the processor.
func (u *unacked) push(src *source, seq, relayTag uint64) uint64 {
	if len(u.list) == cap(u.list) && u.live <= len(u.list)/2 {
		u.compact()
	}
	u.list = append(u.list, outstanding{})
	o := &u.list[len(u.list)-1]
	o.tag, o.src, o.seq, o.relayTag, o.at = u.tag(), src, seq, relayTag, u.now
	u.live++
	return o.tag
}

// compact removes the gaps.
func (u *unacked) compact() {
	n := 0
	for _, o := range u.list[u.first:] {
		if o.src != nil {
			u.list[n] = o
			n++
		}
	}
	clear(u.list[n:])
	u.list, u.first = u.list[:n], 0
}

// find returns the index of a tag, or -1.
func (u *unacked) find(tag uint64) int {
	list := u.list[u.first:]
	if len(list) == 0 || tag < list[0].tag {
		return -1
	}
	if i := tag - list[0].tag; i < uint64(len(list)) && list[i].tag == tag { // fast path: no tag before it is missing
		return u.first + int(i)
	}
	i, found := slices.BinarySearchFunc(list, tag, func(o outstanding, tag uint64) int { return cmp.Compare(o.tag, tag) })
	if !found {
		return -1
	}
	return u.first + i
}

// span returns the index range [from, to) that a settlement covers. That is tag's slot, or with
// multiple all slots up to it. Tag 0 with multiple covers everything. ok is false for an unknown tag.
func (u *unacked) span(tag uint64, multiple bool) (from, to int, ok bool) {
	if tag == 0 && multiple {
		return u.first, len(u.list), true
	}
	i := u.find(tag)
	if i < 0 || !u.list[i].waits() {
		return 0, 0, false
	}
	if multiple {
		return u.first, i + 1, true
	}
	return i, i + 1, true
}

// between returns the index range [from, to) of the slots with tags from first to last.
func (u *unacked) between(first, last uint64) (from, to int) {
	byTag := func(o outstanding, tag uint64) int { return cmp.Compare(o.tag, tag) }
	from, _ = slices.BinarySearchFunc(u.list[u.first:], first, byTag)
	from += u.first
	for to = from; to < len(u.list) && u.list[to].tag <= last; {
		to++
	}
	return from, to
}

// waits reports whether the client may settle o.
func (o *outstanding) waits() bool { return o.src != nil && !o.held }

// remove removes the delivery at index i. Other indexes stay valid until the list is empty.
func (u *unacked) remove(i int) {
	u.list[i].src = nil
	if u.live--; u.live == 0 {
		u.list, u.first = u.list[:0], 0
		if cap(u.list) > unackedRetained {
			u.list = nil
		}
		return
	}
	for u.list[u.first].src == nil {
		u.first++
	}
}

// unackedRetained is the largest capacity that an empty list keeps.
const unackedRetained = 4096
