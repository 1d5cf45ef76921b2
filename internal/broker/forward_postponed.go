package broker

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"sort"

	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/plumbing/budget"
)

// Messages whose ack was postponed leave the forwarder's buffer, so that one slow queue cannot use it up
// for all others. A copy of them is kept with their ticket, within a limit of its own. A ticket is valid
// only on its connection: when that ends, the copies go back into the buffer and are resent, and the
// messages without a copy are nacked.

// postponedHigh limits the bytes of the postponed messages that a forwarder keeps.
const postponedHigh = 32 << 20

// ticket holds the messages that wait for one postponed ack.
type ticket struct {
	waiting  []ackRange
	messages []byte              // as in the buffer, in order
	queues   map[uint64]struct{} // IDs of the messages' queues
	dropped  bool                // there was no room for the messages
	blocks   uint64              // ID of the queue whose publishers wait for the ticket, or 0
}

// postpone makes the waiters of some messages also wait for a ticket. ranges holds pairs of first and
// last number, in ascending order.
func (f *forwarder) postpone(number uint64, ranges []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	k := f.postponed[number]
	if k == nil {
		if f.postponed == nil {
			f.postponed = map[uint64]*ticket{}
		}
		k = &ticket{queues: map[uint64]struct{}{}}
		f.postponed[number] = k
	}
	f.keepPostponed(k, ranges)
	for ; len(ranges) >= 16; ranges = ranges[16:] {
		from, to := binary.BigEndian.Uint64(ranges), binary.BigEndian.Uint64(ranges[8:])
		first := sort.Search(len(f.waiting), func(i int) bool { return f.waiting[i].to >= from })
		for _, w := range f.waiting[first:] {
			if w.from > to {
				break
			}
			skipped := max(from, w.from) - w.from
			w.from, w.to, w.tag = w.from+skipped, min(w.to, to), w.tag+skipped
			w.acks.Left.Add(1)
			k.waiting = append(k.waiting, w)
		}
	}
}

// keepPostponed copies the messages in ranges from the buffer to k. REQUIRES mu.
func (f *forwarder) keepPostponed(k *ticket, ranges []byte) {
	for _, c := range f.chunks {
		if k.dropped || len(ranges) < 16 {
			return
		}
		if c.upTo < binary.BigEndian.Uint64(ranges) {
			continue
		}
		for number, one := range forwardwire.Messages(c.bytes) {
			for len(ranges) >= 16 && binary.BigEndian.Uint64(ranges[8:]) < number {
				ranges = ranges[16:]
			}
			if len(ranges) < 16 {
				return
			}
			if number < binary.BigEndian.Uint64(ranges) || number <= f.acked {
				continue
			}
			head, rest := f.whole(number, one)
			if f.postponedBytes+len(head)+len(rest) > budget.Fit(postponedHigh, 16) {
				f.postponedBytes -= len(k.messages)
				k.messages, k.queues, k.dropped = nil, nil, true
				return
			}
			k.messages = append(append(k.messages, head...), rest...)
			f.postponedBytes += len(head) + len(rest)
			ids, _ := forwardwire.SplitStamps(one[4+8], one[4+forwardwire.Head:][:8*int(binary.BigEndian.Uint16(one[4+9:]))])
			for ; len(ids) > 0; ids = ids[8:] {
				k.queues[binary.BigEndian.Uint64(ids)] = struct{}{}
			}
		}
	}
}

// lateAck completes a ticket. If taken is false, the outcome of its messages is unknown and they are
// nacked.
func (f *forwarder) lateAck(number uint64, taken bool) {
	f.mu.Lock()
	k := f.postponed[number]
	if k == nil {
		f.mu.Unlock()
		return
	}
	delete(f.postponed, number)
	f.unblock(k)
	f.postponedBytes -= len(k.messages)
	f.releaseHolds()
	f.mu.Unlock()
	k.end(taken)
}

// end completes the ticket's waiters, with a nack unless ok is set.
func (k *ticket) end(ok bool) {
	for _, w := range k.waiting {
		if !ok {
			w.giveUp()
		}
		w.acks.End(1)
	}
}

// mayResendTo reports whether postponed messages for a queue may still be resent. REQUIRES mu.
func (f *forwarder) mayResendTo(queue uint64) bool {
	for _, k := range f.postponed {
		if _, has := k.queues[queue]; has {
			return true
		}
	}
	return false
}

// resendPostponed ends all tickets, because their connection has ended. No write may be in progress.
func (f *forwarder) resendPostponed() {
	f.mu.Lock()
	tickets := slices.Collect(maps.Values(f.postponed))
	f.postponed, f.postponedBytes = nil, 0
	f.restore(tickets)
	for _, k := range tickets {
		f.unblock(k)
	}
	f.mu.Unlock()
	for _, k := range tickets {
		k.end(!k.dropped) // restore has given the others new waiters
	}
}

// restore puts the acknowledged messages of tickets back into the buffer, as unacknowledged ones ahead of
// all others. REQUIRES mu, with no write in progress.
func (f *forwarder) restore(tickets []*ticket) {
	type message struct {
		number uint64
		bytes  []byte
		waiter ackRange // without acks if no one waits
	}
	var back []message
	for _, k := range tickets {
		waiting := k.waiting
		for number, one := range forwardwire.Messages(k.messages) {
			for len(waiting) > 0 && waiting[0].to < number {
				waiting = waiting[1:]
			}
			m := message{number: number, bytes: one}
			if len(waiting) > 0 && waiting[0].from <= number {
				m.waiter = waiting[0].only(number)
			}
			if number <= f.acked { // the others are still in the buffer
				back = append(back, m)
			}
		}
	}
	if len(back) == 0 {
		return
	}
	slices.SortFunc(back, func(a, b message) int { return cmp.Compare(a.number, b.number) })
	back = slices.CompactFunc(back, func(a, b message) bool { return a.number == b.number }) // one ticket for each queue
	chunks, waiting := f.chunks, f.waiting
	f.chunks, f.waiting, f.bytes, f.chunk, f.offset = nil, nil, 0, 0, 0
	for _, m := range back {
		m.bytes[4+8] &^= forwardwire.Group // the rest of its group may not come back
		f.appendEncoded(m.number, m.bytes, nil)
		if m.waiter.acks != nil {
			f.waitFor(m.waiter)
		}
	}
	for _, c := range chunks {
		for number, one := range forwardwire.Messages(c.bytes) {
			if number > f.acked {
				f.appendEncoded(number, one, nil)
			}
		}
	}
	f.waiting = append(f.waiting, waiting...)
	f.acked, f.mayReroute = back[0].number-1, true
	for r := range f.holds {
		f.holds[r] = f.latest()
	}
}

// appendEncoded buffers a message that is already encoded, in two parts. REQUIRES mu.
func (f *forwarder) appendEncoded(number uint64, head, rest []byte) {
	c := f.chunkFor(len(head) + len(rest))
	c.bytes, c.upTo = append(append(c.bytes, head...), rest...), number
	f.bytes += len(head) + len(rest)
}

// only returns the part of w that waits for one of its messages.
func (w ackRange) only(number uint64) ackRange {
	w.from, w.to, w.tag = number, number, w.tag+number-w.from
	return w
}
