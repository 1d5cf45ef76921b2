package broker

import (
	"cmp"
	"slices"

	"amqpd/amqp"
	"amqpd/queue"
	"amqpd/store"
)

// settled gathers the sequence numbers that one method settles for one source.
type settled struct {
	src    *source
	ranges []store.Range
}

// settle applies how to the deliveries up to tag (multiple) or to tag alone.
// A tag that is not outstanding settles nothing (amqp-behaviour §5.5).
func (ch *channel) settle(id amqp.MethodID, tag uint64, multiple bool, how queue.Settlement) error {
	o := &ch.c.out
	o.mu.Lock()
	u := &ch.unacked
	from, to, ok := u.span(tag, multiple)
	if !ok {
		o.mu.Unlock()
		return amqp.PreconditionFailed(id, "unknown delivery tag %d", tag)
	}
	for i := from; i < to && u.live > 0; i++ {
		d := &u.list[i]
		if !d.waits() {
			continue
		}
		if ch.tx != nil {
			ch.tx.hold(d, how)
			continue
		}
		ch.gather(u.take(i))
		if how == queue.Ack {
			ch.counts[Ack]++
		}
	}
	o.mu.Unlock()
	ch.settleGathered(how)
	return nil
}

// requeueAll gives back everything outstanding on the channel. Deliveries that an
// open transaction has settled are not outstanding.
func (ch *channel) requeueAll() {
	o := &ch.c.out
	o.mu.Lock()
	u := &ch.unacked
	for i := u.first; u.live > 0 && i < len(u.list); i++ {
		if u.list[i].waits() {
			ch.gather(u.take(i))
		}
	}
	o.mu.Unlock()
	ch.settleGathered(queue.Requeue)
}

// gather adds o to what this method settles. Sequence numbers of a source come
// in rising order, mostly, and join into ranges.
func (ch *channel) gather(o outstanding) {
	if o.src.counted {
		ch.counted.Add(-1)
	}
	if i := o.src.gathered; i < len(ch.acks) && ch.acks[i].src == o.src {
		s := &ch.acks[i]
		s.ranges = appendSeq(s.ranges, o.seq)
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
	s.src, s.ranges = o.src, append(s.ranges[:0], store.Range{From: o.seq, To: o.seq})
}

// settleGathered settles what was gathered and lets consumers of other queues that the
// channel-wide limit held back go on. Messages come back to a queue, or die there,
// together, whichever consumers had them.
func (ch *channel) settleGathered(how queue.Settlement) {
	if ch.c.b.cluster != nil {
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

// redispatch lets the queues of the channel's consumers try again. Consumers take
// turns at being the first, lest one gets all the room of a channel-wide limit.
func (ch *channel) redispatch() {
	for _, k := range ch.line {
		k.queue.wake(ch.c.batch, k)
	}
	if n := len(ch.line); n > 1 {
		first := ch.line[0]
		copy(ch.line, ch.line[1:])
		ch.line[n-1] = first
	}
}

// source is where a delivery came from: a queue, and the consumer that took
// it, nil for basic.get.
type source struct {
	queue    *localQueue
	consumer *consumer
	remote   *relayChannel // of a queue of another node; queue and consumer are nil then
	// counted: the delivery was counted against the channel-wide prefetch limit.
	counted bool
	// gathered is the source's place in channel.acks, while it has one.
	gathered int
}

// outstanding is one delivery that waits for its settlement.
type outstanding struct {
	tag uint64
	src *source // nil: it was settled
	seq uint64  // the message's sequence number in its queue
	// held: settled in a transaction that is not committed; the tag is unknown
	// to the client until a rollback (amqp-behaviour §6).
	held bool
}

// unacked holds a channel's outstanding deliveries, by delivery tag.
//
//	list   [ - ][ - ][ 17 ][ 18 ][ - ][ 20 ][ 95 ]     next 96
//	                   ^ first
//
// Settled ones stay in the list as gaps until its memory is full, then the others
// close up, so one old delivery costs one place and not one for every tag since.
// Automatic acknowledgements have tags and no places.
//
// Invariant: tags ascend; list[first] is outstanding unless the list is empty.
// Guarded by the connection's output.mu.
type unacked struct {
	next  uint64 // the next tag; tags start at 1
	list  []outstanding
	first int
	live  int // how many are outstanding
}

// newUnacked returns an empty list whose first tag is 1.
func newUnacked() unacked { return unacked{next: 1} }

// tag gives out the next delivery tag without a place (automatic acknowledgement).
func (u *unacked) tag() uint64 {
	u.next++
	return u.next - 1
}

// push gives out the next delivery tag for o.
func (u *unacked) push(o outstanding) uint64 {
	if len(u.list) == cap(u.list) && u.live <= len(u.list)/2 {
		u.closeUp()
	}
	o.tag = u.tag()
	u.list = append(u.list, o)
	u.live++
	return o.tag
}

// closeUp takes the gaps out.
func (u *unacked) closeUp() {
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

// oldest is the lowest tag that is outstanding. REQUIRES: there is one.
func (u *unacked) oldest() uint64 { return u.list[u.first].tag }

// find returns the place of a tag, -1 if it has none.
func (u *unacked) find(tag uint64) int {
	list := u.list[u.first:]
	if len(list) == 0 || tag < list[0].tag {
		return -1
	}
	if i := tag - list[0].tag; i < uint64(len(list)) && list[i].tag == tag { // none was left out
		return u.first + int(i)
	}
	i, found := slices.BinarySearchFunc(list, tag, func(o outstanding, tag uint64) int { return cmp.Compare(o.tag, tag) })
	if !found {
		return -1
	}
	return u.first + i
}

// span returns the places from..to-1 that a settlement is about: that of tag, with
// multiple also all before it; tag 0 with multiple is all. ok is false for a tag
// that is not outstanding.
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

// waits tells whether the client may settle o.
func (o *outstanding) waits() bool { return o.src != nil && !o.held }

// take settles the delivery at a place. Other places are as they were, until nothing
// is outstanding.
func (u *unacked) take(i int) outstanding {
	o := u.list[i]
	u.list[i].src = nil
	if u.live--; u.live == 0 {
		u.list, u.first = u.list[:0], 0
		if cap(u.list) > unackedKept {
			u.list = nil
		}
		return o
	}
	for u.list[u.first].src == nil {
		u.first++
	}
	return o
}

// unackedKept is how many places an empty list still has memory for.
const unackedKept = 4096

// joined sorts ranges that have no number in common, and makes one of neighbours.
func joined(rs []store.Range) []store.Range {
	if len(rs) < 2 {
		return rs
	}
	slices.SortFunc(rs, func(a, b store.Range) int { return cmp.Compare(a.From, b.From) })
	out := rs[:1]
	for _, r := range rs[1:] {
		if last := &out[len(out)-1]; last.To+1 == r.From {
			last.To = r.To
		} else {
			out = append(out, r)
		}
	}
	return out
}

// appendSeq adds a number to ranges that end before it.
func appendSeq(rs []store.Range, seq uint64) []store.Range {
	if n := len(rs); n > 0 && rs[n-1].To+1 == seq {
		rs[n-1].To = seq
		return rs
	}
	return append(rs, store.Range{From: seq, To: seq})
}

// without takes numbers, which are in order, out of ranges.
func without(ranges []store.Range, seqs []uint64) []store.Range {
	if len(seqs) == 0 {
		return ranges
	}
	var left []store.Range
	for _, r := range ranges {
		i, _ := slices.BinarySearch(seqs, r.From)
		for ; i < len(seqs) && seqs[i] <= r.To; i++ {
			if seqs[i] > r.From {
				left = append(left, store.Range{From: r.From, To: seqs[i] - 1})
			}
			r.From = seqs[i] + 1
		}
		if r.From <= r.To {
			left = append(left, r)
		}
	}
	return left
}
