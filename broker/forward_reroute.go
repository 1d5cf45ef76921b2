package broker

import (
	"encoding/binary"
	"log/slog"
	"slices"

	"amqpd/broker/internal/confirm"
	"amqpd/broker/internal/forwardwire"
	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
	"amqpd/store"
)

// When a queue's leader changes, the messages that the old leader has not acknowledged go to the new
// one, flagged and ahead of newer messages. Until then the forwarder to the old leader holds the
// queue, and keeps taking its messages:
//
//	move ─► hold ─► placements change ─► moved ─► all acked, or reroute ─► releaseHolds
//
// If this node is the new leader, its publishers wait in the meantime (localQueue.awaitsForwarded).

// hold pins a queue to the forwarder of its current leader until releaseHolds. Call it before the
// queue's place changes.
func (s *forwarders) hold(r *queueRef) {
	at := r.place.Load()
	if at == nil || r.forwarder.Load() != nil || r.here() != nil {
		return
	}
	if n, led, _ := s.b.state.View().HomeOf(r.id); n == nil || n.ID == at.node && led == at.led {
		return
	}
	f := s.to(at.node) // create it if needed: the first message may be about to reach it
	f.mu.Lock()
	defer f.mu.Unlock()
	f.holdUpTo(r, f.latest())
	r.forwarder.Store(f)
}

// holdUpTo records the number of the last message that a held queue waits for. REQUIRES mu.
func (f *forwarder) holdUpTo(r *queueRef, number uint64) {
	if f.holds == nil {
		f.holds = map[*queueRef]uint64{}
	}
	f.holds[r] = number
}

// extendHold makes the hold on r, if any, last until the newest message has left. The forwarder to this
// node also begins one: the queue has moved here since the message was routed, so newer messages would
// go straight to it. REQUIRES mu.
func (f *forwarder) extendHold(r *queueRef) {
	if f.node == f.b.node.ID() && !f.ended && r.forwarder.CompareAndSwap(nil, f) {
		r.holdChanged()
	}
	if r.forwarder.Load() == f {
		f.holdUpTo(r, f.last)
	}
}

// holdChanged makes the publishers of a local queue wait if a forwarder holds it, and continue if none does.
func (r *queueRef) holdChanged() {
	if q := r.here(); q != nil {
		q.mu.Lock()
		q.awaitsForwarded = r.forwarder.Load() != nil
		q.updateBarrier()
		q.mu.Unlock()
	}
}

// latest returns the number of the newest buffered message, or 0. Higher numbers up to f.last were
// acknowledged or rerouted. REQUIRES mu.
func (f *forwarder) latest() uint64 {
	if k := len(f.chunks); k > 0 {
		return f.chunks[k-1].upTo
	}
	return 0
}

// move tells all forwarders that placements are about to change. They do not reroute until moved is
// called.
func (s *forwarders) move() {
	for _, f := range s.all() {
		f.mu.Lock()
		f.moving = true
		f.mu.Unlock()
	}
}

// moved tells all forwarders that the placements have changed.
func (s *forwarders) moved() {
	for _, f := range s.all() {
		f.mu.Lock()
		f.moving, f.mayReroute = false, true
		f.more.Broadcast()
		f.releaseHolds()
		f.mu.Unlock()
	}
}

// disconnectDown closes the connections to nodes that the cluster considers down, because no ack will
// come from them, and lets the publishers continue that wait for those nodes.
func (s *forwarders) disconnectDown(view *meta.View) {
	for _, f := range s.all() {
		if peer.IsUp(view, f.node) {
			continue
		}
		f.mu.Lock()
		f.mayReroute = true // the node's exclusive and non-durable queues are gone
		f.disconnect()
		f.releasePublishers()
		f.mu.Unlock()
	}
}

// releaseHolds releases the queues whose messages are all acknowledged, that have returned to this
// forwarder's node, or that were deleted. REQUIRES mu.
func (f *forwarder) releaseHolds() {
	if f.moving {
		return
	}
	for r, upTo := range f.holds {
		at := r.home()
		back, deleted := r.here() == nil && at.node == f.node, f.b.queueByID(r.id) == nil
		if !back && !deleted && (!at.led || upTo > f.acked || f.mayResendTo(r.id)) {
			continue
		}
		delete(f.holds, r)
		r.forwarder.Store(nil)
		r.holdChanged()
	}
}

// keeps reports whether a queue's messages stay in this forwarder: its node leads the queue, or no
// node does.
func (f *forwarder) keeps(r *queueRef) bool {
	at := r.home()
	return r.here() == nil && (at.node == f.node || !at.led)
}

// rerouted is a message that must go to a different node than it was buffered for.
type rerouted struct {
	batchMessage
	queues  []*queueRef
	stamps  []uint64 // one for each queue, or none
	number  uint64
	payload []byte    // as on the wire
	waiter  *ackRange // nil if no one waits for its ack
}

// reroute republishes the messages whose queues have a new leader. No write may be in progress. It
// waits for a change of placements to finish, and holds each queue until all its messages have been
// republished.
func (f *forwarder) reroute() {
	for {
		f.mu.Lock()
		for f.moving && !f.ended {
			f.more.Wait()
		}
		if f.ended || !f.mayReroute && len(f.holds) == 0 && f.node != f.b.node.ID() {
			f.mu.Unlock()
			return
		}
		left, over := f.extractMoved()
		if len(left) == 0 {
			for r, upTo := range f.holds {
				if f.keeps(r) {
					f.holds[r] = min(upTo, f.latest())
				} else {
					f.holds[r] = 0
				}
			}
			f.mayReroute = false
			f.releaseHolds()
		}
		f.mu.Unlock()
		for _, a := range over {
			a.End(1)
		}
		if len(left) == 0 {
			return
		}
		for some := range slices.Chunk(left, batchMessages) {
			f.publishAgain(some)
		}
	}
}

// extractMoved removes and returns the messages that belong to other nodes. It rebuilds f.waiting, so
// the caller must end one count on each of over. REQUIRES mu, with no write in progress.
func (f *forwarder) extractMoved() (left []rerouted, over []*confirm.Acks) {
	f.inlineUploads()
	chunks, waiting := f.chunks, f.waiting
	f.chunks, f.waiting, f.bytes, f.chunk, f.offset = nil, nil, 0, 0, 0
	var open *byte // flags of the last kept message, while its group is incomplete
	for _, c := range chunks {
		for b := c.bytes; len(b) > 0; b = b[4+binary.BigEndian.Uint32(b):] {
			one := b[4 : 4+binary.BigEndian.Uint32(b)]
			number := binary.BigEndian.Uint64(one)
			if number <= f.acked {
				continue
			}
			for len(waiting) > 0 && waiting[0].to < number {
				over = append(over, waiting[0].acks)
				waiting = waiting[1:]
			}
			var who *ackRange
			if len(waiting) > 0 && waiting[0].from <= number {
				who = new(waiting[0].only(number))
			}
			l, stays := f.split(one, number, who)
			if len(l.queues) > 0 {
				left = append(left, l)
				if who != nil {
					who.acks.Left.Add(1)
				}
			}
			if stays != nil {
				open = stays
			}
			if one[8]&forwardwire.Group == 0 {
				if open != nil {
					*open &^= forwardwire.Group // the group's last message may have been rerouted
				}
				open = nil
			}
		}
	}
	for _, w := range waiting {
		over = append(over, w.acks)
	}
	f.drop(f.acked) // wakes publishers if there is room now
	return left, over
}

// split buffers a message again for the queues that stay with this node, and returns it for the other
// queues. stays points to the flags of the buffered message, or is nil. Nothing waits for a deleted
// queue, and an internal message for a node that is down goes back to its source. REQUIRES mu.
func (f *forwarder) split(one []byte, number uint64, who *ackRange) (l rerouted, stays *byte) {
	flags, n := one[8], int(binary.BigEndian.Uint16(one[9:]))
	payload := one[forwardwire.Head+8*n:]
	l = rerouted{number: number, payload: payload, waiter: who}
	var kept, keptStamps []uint64
	ids, stamps := forwardwire.SplitStamps(flags, one[forwardwire.Head:forwardwire.Head+8*n])
	for at := 0; at < len(ids); at += 8 {
		id := binary.BigEndian.Uint64(ids[at:])
		if r := f.b.queueByID(id); r != nil && !f.keeps(r) {
			l.queues, l.stamps = append(l.queues, r), forwardwire.AppendStamp(l.stamps, stamps, at)
		} else if _, exists := f.b.state.View().QueueByID(id); exists || id == 0 {
			kept, keptStamps = append(kept, id), forwardwire.AppendStamp(keptStamps, stamps, at)
		} else if who != nil {
			who.miss(number, 1, payload)
		}
	}
	switch {
	case who == nil || len(kept) == 0 || who.onlyReturns():
	case f.fenced() && !f.worthWaiting(kept):
		who = nil
	case who.retried && (f.unreachable() || f.fenced()):
		who.giveUp()
		kept = nil
	case kept[0] == 0 && f.fenced():
		who = nil // a direct reply is confirmed whether or not its requester gets it
	}
	if number <= f.sent {
		flags |= forwardwire.Resent
	}
	if flags&forwardwire.Timed != 0 {
		published := forwardwire.PublishTime(one[:forwardwire.Head+8*n])
		keptStamps, l.waited = append(keptStamps, uint64(published)), forwardwire.WaitedFor(f.b.uptime()-published)
	}
	if len(kept) > 0 {
		at := f.append(number, flags, append(kept, keptStamps...), payload)
		stays = &f.chunks[len(f.chunks)-1].bytes[at]
		if who != nil {
			f.waitFor(*who)
		}
	}
	if len(l.queues) > 0 {
		l.takeFlags(flags)
		l.take(payload)
		l.takeTraits()
	}
	return l, stays
}

// publishAgain publishes rerouted messages to their queues' current leaders, and completes their
// waiters once they are stored there. It does not wait for room on this node's disk, because the held queues and their
// acknowledgements, which would free some, wait for it. Messages that do not fit go back to their senders.
func (f *forwarder) publishAgain(left []rerouted) {
	t := f.b.acquire()
	t.use, t.origin = toForward, f.b.origin()
	for i := range left {
		t.addStamped(&left[i].batchMessage, left[i].queues, left[i].stamps)
	}
	fits := f.b.store.Extend(&t.room, t.need)
	if !fits {
		f.b.log.Warn("refusing rerouted messages that do not fit on the disk", slog.Int("bytes", t.need.Bytes))
		t.refuse()
	}
	t.bypassHolds = true
	t.publishToQueues()
	t.bypassHolds = false
	refused, remote := make([]bool, len(left)), make([]*confirm.List, len(left))
	logged := false
	for i := range t.msgs {
		refused[i], remote[i] = t.msgs[i].refused, t.msgs[i].remote
		logged = logged || t.msgs[i].logged
	}
	missed := make([]int, len(left))
	for _, msg := range t.misses.here {
		missed[msg]++
	}
	lsn := store.LSN(0)
	if logged {
		lsn = f.b.store.End()
	}
	t.reportOutcomes()
	t.reset()
	t.use = toPublish
	f.b.postponed.take(t) // a dead letter may be for a queue that waits for this forwarder
	f.b.release(t)
	f.work.Go(func() {
		f.b.awaitDurable(lsn)
		for i, l := range left {
			if l.waiter == nil {
				continue
			}
			known := f.b.awaitAll(remote[i], nil)
			if refused[i] || !known || remote[i].Refused(i) {
				l.waiter.refuse(l.number)
			}
			if !known || refused[i] && !fits { // the source of a dead letter tries again
				l.waiter.acks.Unknown.Store(true)
			}
			l.waiter.miss(l.number, missed[i]+remote[i].Missed(i), l.payload)
			l.waiter.acks.End(1)
		}
	})
}
