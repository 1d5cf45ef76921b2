package broker

import (
	"encoding/binary"
	"log/slog"
	"slices"

	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
	"amqpd/store"
)

// When a queue's leader changes, the messages that the old leader has not acknowledged go to the new
// one, flagged and ahead of newer messages. Until then the forwarder to the old leader holds the
// queue, and keeps taking its messages:
//
//	move ─► hold ─► placements change ─► moved ─► all acked, or reroute ─► releaseHolds
//
// If this node is the new leader, its publishers wait in the meantime (localQueue.awaitsForwarded).
//
// The queue may move again at any time. Its messages keep their order because they all take the same way: once a
// forwarder has begun to reroute them, it passes all to one successor, and then the hold too. Only then may the
// successor reroute them.

// rerouting names the forwarder that is passing on the messages of a queue that it holds. It is immutable.
type rerouting struct {
	from *forwarder
	to   *forwarder // nil as long as the local queue has taken them
}

// reroutes reports whether f, which may be nil, is passing on the messages of r.
func (f *forwarder) reroutes(r *queueRef) bool {
	way := r.rerouting.Load()
	return way != nil && way.from == f
}

// givesUp reports whether f must pass on its messages for r, and begins the rerouting if f holds r. REQUIRES mu.
func (f *forwarder) givesUp(r *queueRef) bool {
	way := r.rerouting.Load()
	switch {
	case way != nil && way.to != nil && (way.from == f || way.to == f):
		return way.from == f
	case f.keeps(r):
		return false
	case way == nil && r.forwarder.Load() == f:
		f.holdUpTo(r, f.last)
		r.rerouting.Store(&rerouting{from: f})
	}
	return true
}

// successorFor returns the forwarder that takes the messages of a queue that f reroutes.
func (f *forwarder) successorFor(r *queueRef) *forwarder {
	to := r.rerouting.Load().to
	if to != nil {
		return to
	}
	s := &f.b.peers.forwarders
	to = s.to(r.home().node)
	if to == f { // the queue is back, but f may have newer messages by now, so these take a detour
		to = s.listed(detourKey, f.b.node.ID())
	}
	r.rerouting.Store(&rerouting{from: f, to: to})
	return to
}

// localQueueOf is queueRef.here, but returns nil if the batch must follow older messages into a forwarder.
func (t *batch) localQueueOf(r *queueRef) *localQueue {
	if t.rerouter != nil && t.rerouter.reroutes(r) && r.rerouting.Load().to != nil {
		return nil
	}
	return r.here()
}

// passHolds passes the holds on the queues that f has rerouted to their successors. The caller must call endRerouting for
// the result, after unlocking. REQUIRES mu.
func (f *forwarder) passHolds() (passed []*queueRef) {
	for r := range f.holds {
		if !f.reroutes(r) {
			continue
		}
		to := r.rerouting.Load().to
		if to == nil {
			r.rerouting.Store(nil)
			continue
		}
		delete(f.holds, r)
		r.forwarder.Store(to)
		passed = append(passed, r)
	}
	return passed
}

// endRerouting leaves r to the successor, which releases it unless it has moved again.
func (r *queueRef) endRerouting() {
	f := r.rerouting.Load().to
	f.mu.Lock()
	defer f.mu.Unlock()
	r.rerouting.Store(nil)
	f.holdUpTo(r, f.latest())
	f.releaseHold(r)
}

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
	s.setMoving(true)
	for _, f := range s.all() {
		f.mu.Lock()
		f.moving = true
		f.mu.Unlock()
	}
}

// moved tells all forwarders that the placements have changed.
func (s *forwarders) moved() {
	s.setMoving(false)
	for _, f := range s.all() {
		f.mu.Lock()
		f.moving, f.mayReroute = false, true
		f.more.Broadcast()
		f.releaseHolds()
		f.mu.Unlock()
	}
}

// setMoving covers the forwarders that are created during a change. One of those would otherwise see the old place for one
// message and the new place for the next.
func (s *forwarders) setMoving(moving bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.moving = moving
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

// releaseHolds calls releaseHold for each held queue. REQUIRES mu.
func (f *forwarder) releaseHolds() {
	for r := range f.holds {
		f.releaseHold(r)
	}
}

// releaseHold releases a queue whose messages are all acknowledged, that has returned to this forwarder's node, or that
// was deleted. REQUIRES mu.
func (f *forwarder) releaseHold(r *queueRef) {
	if f.moving || r.rerouting.Load() != nil {
		return
	}
	at := r.home()
	back, deleted := r.here() == nil && at.node == f.node, f.b.queueByID(r.id) == nil
	if !back && !deleted && (!at.led || f.holds[r] > f.acked || f.mayResendTo(r.id)) {
		return
	}
	delete(f.holds, r)
	r.forwarder.Store(nil)
	r.holdChanged()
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
		var passed []*queueRef
		if len(left) == 0 {
			passed = f.passHolds()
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
		for _, r := range passed {
			r.endRerouting()
		}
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
	f.breakEndedChains()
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
		if r := f.b.queueByID(id); r != nil && f.givesUp(r) {
			l.queues, l.stamps = append(l.queues, r), forwardwire.AppendStamp(l.stamps, stamps, at)
		} else if _, exists := f.b.state.View().QueueByID(id); exists || id == 0 {
			kept, keptStamps = append(kept, id), forwardwire.AppendStamp(keptStamps, stamps, at)
		} else {
			f.b.stats.drops.Add(undelivered.MissedQueue, oneIf(flags&forwardwire.KeptBySender == 0))
			if who != nil {
				who.miss(number, 1, payload)
			}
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
		at := forwardwire.TimeOf(one[:forwardwire.Head+8*n])
		keptStamps = append(keptStamps, uint64(at))
		if flags&forwardwire.Ordinary == 0 {
			l.waitUntil(at)
		} else {
			l.waited = forwardwire.WaitedFor(f.b.uptime() - at)
		}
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
	t.use, t.origin, t.rerouter = toForward, f.b.origin(), f
	t.rerouted = left
	for i := range left {
		t.addStamped(&left[i].batchMessage, left[i].queues, left[i].stamps)
	}
	fits := f.b.store.Extend(&t.room, t.need)
	if !fits {
		f.b.log.Warn("refusing rerouted messages that do not fit on the disk", slog.Int("bytes", t.need.Bytes))
		f.b.stats.drops.Add(undelivered.NoRoom, len(left))
		t.refuse()
	}
	t.publishToQueues()
	t.rerouter, t.rerouted = nil, nil
	refused, remote := make([]bool, len(left)), make([]*confirm.List, len(left))
	retry, logged := make([]bool, len(left)), false
	for i := range t.msgs {
		refused[i], remote[i] = t.msgs[i].refused, t.msgs[i].remote
		retry[i] = t.msgs[i].nodeDown || (refused[i] && !fits)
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
			if !known || retry[i] { // the source of a dead letter tries again
				l.waiter.acks.Unknown.Store(true)
			}
			l.waiter.miss(l.number, missed[i]+remote[i].Missed(i), l.payload)
			l.waiter.acks.End(1)
		}
	})
}
