package broker

import (
	"encoding/binary"
	"slices"

	"amqpd/cluster/meta"
	"amqpd/store"
)

// When another node leads a queue, what the old one has not answered goes to the new one, marked,
// and before anything newer. Until then the queue is held by the forwarder to the old node, which
// goes on to take messages for it:
//
//	move ─► hold ─► the placements change ─► moved ─► all answered, or reroute ─► letGo
//
// On the new leader itself publishers wait meanwhile (localQueue.expects).

// hold has messages for a queue go through the forwarder to its node until letGo. It is called
// before the queue's place changes.
func (s *forwarders) hold(r *queueRef) {
	at := r.place.Load()
	if at == nil || r.via.Load() != nil || r.here() != nil {
		return
	}
	if n, led, _ := s.b.state.View().HomeOf(r.id); n == nil || n.ID == at.node && led == at.led {
		return
	}
	f := s.to(at.node) // the first message for that node may be on its way to it
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.holds == nil {
		f.holds = map[*queueRef]uint64{}
	}
	f.holds[r] = f.latest()
	r.via.Store(f)
}

// latest is the number of the newest message that is here, 0 for none. Others up to last are answered,
// or went elsewhere and have no answer here. REQUIRES mu.
func (f *forwarder) latest() uint64 {
	if k := len(f.chunks); k > 0 {
		return f.chunks[k-1].upTo
	}
	return 0
}

// move is called before places change. Until moved is, nobody can tell where queues are to be.
func (s *forwarders) move() {
	for _, f := range s.all() {
		f.mu.Lock()
		f.moving = true
		f.mu.Unlock()
	}
}

// moved is called when places have changed.
func (s *forwarders) moved() {
	for _, f := range s.all() {
		f.mu.Lock()
		f.moving, f.strays = false, true
		f.more.Broadcast()
		f.letGo()
		f.mu.Unlock()
	}
}

// leave ends the connections to nodes that are away, as the cluster knows: they will answer nothing.
func (s *forwarders) leave(view *meta.View) {
	for _, f := range s.all() {
		if isThere(view, f.node) {
			continue
		}
		f.mu.Lock()
		f.leave()
		f.mu.Unlock()
	}
}

// letGo ends the hold on queues of which everything is answered, on those that are the node's
// again, and on those that were deleted. REQUIRES mu.
func (f *forwarder) letGo() {
	if f.moving {
		return
	}
	for r, upTo := range f.holds {
		at := r.home()
		back, deleted := r.here() == nil && at.node == f.node, f.b.queueByID(r.id) == nil
		if !back && !deleted && (!at.led || upTo > f.answered) {
			continue
		}
		delete(f.holds, r)
		r.via.Store(nil)
		if q := r.here(); q != nil {
			q.mu.Lock()
			q.expects = false
			q.shut()
			q.mu.Unlock()
		}
	}
}

// keeps tells whether a queue's messages are for the forwarder's node, or nobody knows better.
func (f *forwarder) keeps(r *queueRef) bool {
	at := r.home()
	return r.here() == nil && (at.node == f.node || !at.led)
}

// leftover is a message that goes to another node than it was meant for.
type leftover struct {
	batchMessage
	queues []*queueRef
	number uint64
	who    *awaited // nil: nobody waits
}

// reroute publishes anew what is for queues that other nodes lead by now. Nobody writes meanwhile. It
// waits until places have changed: a queue whose messages were taken out is held until all of them are.
func (f *forwarder) reroute() {
	for {
		f.mu.Lock()
		for f.moving && !f.ended {
			f.more.Wait()
		}
		if f.ended || !f.strays && len(f.holds) == 0 && f.node != f.b.id {
			f.mu.Unlock()
			return
		}
		left, over := f.takeOut()
		if len(left) == 0 {
			for r, upTo := range f.holds {
				if f.keeps(r) {
					f.holds[r] = min(upTo, f.latest())
				} else {
					f.holds[r] = 0
				}
			}
			f.strays = false
			f.letGo()
		}
		f.mu.Unlock()
		for _, a := range over {
			a.end(1)
		}
		if len(left) == 0 {
			return
		}
		for some := range slices.Chunk(left, batchMessages) {
			f.publishAgain(some)
		}
	}
}

// takeOut takes out the messages that are for other nodes, and returns them with the answers
// of which a stretch was taken apart. REQUIRES mu, and nobody writes.
func (f *forwarder) takeOut() (left []leftover, over []*remoteAcks) {
	chunks, waiting := f.chunks, f.awaited
	f.chunks, f.awaited, f.octets, f.piece, f.offset = nil, nil, 0, 0, 0
	var open *byte // the flags of the last message that stays, if more of its group was to follow
	for _, c := range chunks {
		for b := c.octets; len(b) > 0; b = b[4+binary.BigEndian.Uint32(b):] {
			one := b[4 : 4+binary.BigEndian.Uint32(b)]
			number := binary.BigEndian.Uint64(one)
			if number <= f.answered {
				continue
			}
			for len(waiting) > 0 && waiting[0].to < number {
				over = append(over, waiting[0].answers)
				waiting = waiting[1:]
			}
			var who *awaited
			if len(waiting) > 0 && waiting[0].from <= number {
				w := waiting[0]
				w.tag += number - w.from
				w.from, w.to = number, number
				who = &w
			}
			l, stays := f.part(one, number, who)
			if len(l.queues) > 0 {
				left = append(left, l)
				if who != nil {
					who.answers.left.Add(1)
				}
			}
			if stays != nil {
				open = stays
			}
			if one[8]&forwardGroup == 0 {
				if open != nil {
					*open &^= forwardGroup // the end of the group may go elsewhere
				}
				open = nil
			}
		}
	}
	for _, w := range waiting {
		over = append(over, w.answers)
	}
	f.drop(f.answered) // which may make room
	f.forget(left)
	return left, over
}

// part keeps a message for those of its queues that are still for the node, and returns it for the
// others. stays are the flags of what it keeps, nil for nothing. REQUIRES mu.
func (f *forwarder) part(one []byte, number uint64, who *awaited) (l leftover, stays *byte) {
	flags, n := one[8], int(binary.BigEndian.Uint16(one[9:]))
	payload := one[forwardHead+8*n:]
	l = leftover{number: number, who: who}
	var kept []uint64
	for ids := one[forwardHead : forwardHead+8*n]; len(ids) > 0; ids = ids[8:] {
		id := binary.BigEndian.Uint64(ids)
		if r := f.b.queueByID(id); r != nil && !f.keeps(r) {
			l.queues = append(l.queues, r)
		} else {
			kept = append(kept, id)
		}
	}
	if number <= f.sent {
		flags |= forwardAgain
	}
	if len(kept) > 0 {
		at := f.append(number, flags, kept, payload)
		stays = &f.chunks[len(f.chunks)-1].octets[at]
		if who != nil {
			f.waitFor(*who)
		}
	}
	if len(l.queues) > 0 {
		l.ttl, l.again, l.elsewhere = -1, flags&forwardAgain != 0, flags&forwardElsewhere != 0
		l.take(payload)
		l.takeTraits()
	}
	return l, stays
}

// publishAgain gives messages to their queues, wherever these are now, and has who waits for them
// told when they are safe there.
func (f *forwarder) publishAgain(left []leftover) {
	t := f.b.borrow()
	t.use = toBring
	for i := range left {
		t.add(&left[i].batchMessage, left[i].queues)
	}
	t.straight = true
	t.tellQueues()
	t.straight = false
	refused := make([]bool, len(left))
	logged := false
	for i := range t.msgs {
		refused[i] = t.msgs[i].refused
		logged = logged || t.msgs[i].logged
	}
	answers, lsn := t.asked, store.LSN(0)
	if logged {
		lsn = f.b.store.End()
	}
	t.outcomes()
	t.reset()
	t.use = toPublish
	f.b.giveBack(t)
	f.work.Go(func() {
		f.b.awaitDurable(lsn)
		known := answers == nil || f.b.awaitAnswers(answers)
		for i, l := range left {
			if l.who == nil {
				continue
			}
			if refused[i] || !known || answers != nil && answers.turned(uint64(i)) {
				l.who.refuse(l.number)
			}
			if !known {
				l.who.answers.absent.Store(true)
			}
			l.who.answers.end(1)
		}
	})
}
