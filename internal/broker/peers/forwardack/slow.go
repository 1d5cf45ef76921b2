package forwardack

import (
	"maps"
	"slices"
	"time"

	"amqpd/internal/broker/clients/confirm"
	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/broker/queues/seqrange"
	"amqpd/store"
)

const (
	// postponeAfter is how long an ack waits for replicas before it is postponed. It is a little longer
	// than a leader waits for a replica that it can do without.
	postponeAfter = 2 * time.Second
	// postponeEarly replaces postponeAfter while the acks of other messages are held up. It is not
	// used otherwise, because the sender keeps only a limited amount of postponed messages.
	postponeEarly = 50 * time.Millisecond
	// pollInterval is the time between two checks of late acks.
	pollInterval = 10 * time.Millisecond
	// maxSlow limits the queues without a ticket that count as slow. A deleted queue never replies again.
	maxSlow = 1 << 16
)

// run is the Writer's goroutine. It returns when the connection must end. While a ticket is open it writes all acks,
// because the next messages for that queue are postponed at once.
func (s *Writer) run() {
	var look <-chan time.Time // nil while no ticket is open
	for {
		if look == nil && len(s.postponed) > 0 {
			look = time.After(pollInterval)
		}
		select {
		case <-s.ended:
			return
		case <-look:
			look = nil
			if !s.ackTickets() {
				return
			}
		case <-s.more:
			if !s.ackDue() {
				return
			}
		}
		s.mu.Lock()
		s.taken = len(s.postponed) > 0
		s.mu.Unlock()
		s.Acknowledged()
	}
}

// ackDue acknowledges all queued batches. It returns false if the connection must end.
func (s *Writer) ackDue() bool {
	s.mu.Lock()
	list := s.due
	s.due, s.taken = nil, true
	s.mu.Unlock()
	for i := range list {
		a := &list[i]
		if !s.ready(a) && !s.await(list[i:]) {
			return false
		}
		s.nackUnknown(a)
		if len(a.Refused)+len(a.Missed) > 0 || i+1 == len(list) || !s.ready(&list[i+1]) { // otherwise the next ack covers this one
			s.conclude(a)
		}
	}
	return true
}

// await blocks until the first ack of list can be sent. It returns false if the connection must end.
func (s *Writer) await(list []Batch) bool {
	a := &list[0]
	s.out.Flush()
	s.log.Wait(a.LSN)
	for _, w := range a.Waits {
		switch {
		case !s.inTime(list, w):
			w.ticket = s.postpone(w.Numbers)
			if w.Undecided {
				s.append(forwardwire.AckBlocked, w.ticket, []uint64{w.Queue})
			}
			s.postponed[w.Queue], s.slow[w.Queue] = append(s.postponed[w.Queue], w), true
		case s.awaitAcks(&confirm.List{Acks: w.Replicas}):
		case w.needsResend():
			return false
		default:
			a.Unknown = append(a.Unknown, w.Numbers...)
		}
	}
	for _, m := range a.PassedOn {
		if !s.awaitAcks(m.Acks) {
			a.Unknown = seqrange.Append(a.Unknown, m.Number)
		} else if m.Acks.Refused(m.Index) {
			a.Refused = append(a.Refused, m.Number)
		}
		for range m.Acks.Missed(m.Index) {
			a.Missed = append(a.Missed, m.Number)
		}
	}
	return s.ctx.Err() == nil && a.LSN <= s.log.Durable() // without an ack the sender keeps them for the next leader
}

// inTime waits for the replicas of one queue in the batch list[0], until its ack should be postponed. It
// reports whether they have replied. It does not wait if they were late last time, nor for a delete.
func (s *Writer) inTime(list []Batch, w QueueWait) bool {
	if s.slow[w.Queue] || w.Undecided || w.Replicas.Complete() {
		return w.Replicas.Complete()
	}
	waited := time.Since(list[0].added)
	for waited < postponeEarly || waited < postponeAfter && !s.holdsUpOthers(list) {
		pause := max(postponeEarly-waited, pollInterval)
		select {
		case <-w.Replicas.Done:
			return true
		case <-time.After(pause):
			waited += pause
		case <-s.ctx.Done():
			return false
		}
	}
	return w.Replicas.Complete()
}

// holdsUpOthers reports whether list, or the acks that were queued since, cover a message that only
// waits for its turn.
func (s *Writer) holdsUpOthers(list []Batch) bool {
	heldUp := func(a Batch) bool { return a.isHeldUp() }
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(list, heldUp) || slices.ContainsFunc(s.due, heldUp)
}

// postpone issues a ticket for the given messages.
func (s *Writer) postpone(numbers []store.Range) (ticket uint64) {
	s.tickets++
	for some := range slices.Chunk(numbers, forwardwire.AckListMax/2) {
		var list []uint64
		for _, r := range some {
			list = append(list, r.From, r.To)
		}
		s.append(forwardwire.AckPostponed, s.tickets, list)
	}
	return s.tickets
}

// ackTickets sends the result of each ticket whose wait is over. A leader completes waits in order,
// and each for replicas has a timeout. It returns false if the connection must end.
func (s *Writer) ackTickets() bool {
	for queue, waits := range s.postponed {
		for ; len(waits) > 0 && waits[0].Replicas.Complete(); waits = waits[1:] {
			if waits[0].needsResend() {
				return false
			}
			if waits[0].Replicas.Unknown.Load() {
				s.append(forwardwire.AckUnknown, waits[0].ticket, nil)
				continue
			}
			s.append(forwardwire.AckReplicated, waits[0].ticket, nil)
			delete(s.slow, queue)
		}
		if s.postponed[queue] = waits; len(waits) == 0 {
			delete(s.postponed, queue)
		}
	}
	if len(s.slow) > len(s.postponed)+maxSlow {
		maps.DeleteFunc(s.slow, func(queue uint64, _ bool) bool { return s.postponed[queue] == nil })
	}
	return true
}

// nackUnknown nacks the messages of a batch whose outcome is unknown. The sender must tell these from
// messages that a full queue rejected, because it retries a dead letter in this case.
func (s *Writer) nackUnknown(a *Batch) {
	if len(a.Unknown) > 0 {
		s.append(forwardwire.AckUnknown, s.postpone(a.Unknown), nil)
	}
}

// conclude acknowledges up to the end of a batch, with several acks if the list of nacks is long.
func (s *Writer) conclude(a *Batch) {
	slices.Sort(a.Missed)
	for some := range slices.Chunk(a.Missed, forwardwire.AckListMax) {
		s.append(forwardwire.AckMissed, 0, some)
	}
	slices.Sort(a.Refused)
	refused := slices.Compact(a.Refused)
	for ; len(refused) > forwardwire.AckListMax; refused = refused[forwardwire.AckListMax:] {
		s.append(forwardwire.AckUpTo, refused[forwardwire.AckListMax-1], refused[:forwardwire.AckListMax])
	}
	s.append(forwardwire.AckUpTo, a.UpTo, refused)
}
