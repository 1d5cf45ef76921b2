package transport

import (
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"amqpd/internal/plumbing/socket"
	"amqpd/mirror"
	"amqpd/store"
)

// This file builds batches from the queues' pending data for the mirror's node. Catch-up data, which
// no caller is waiting for, is added when pace allows.

// write sends batches and pieces while there is data, and then waits for more.
func (s *Sender) write() error {
	var pack mirror.Packer
	reader, large := s.store.NewReader(), &s.large
	defer func() {
		for queue := range s.cold {
			s.dropWindow(queue)
		}
		if large.Done(); s.transfer.pos != 0 {
			s.store.Release(s.transfer.pos)
		}
	}()
	for range s.wake {
		for more := true; more; {
			some, err := s.sendBatch(&pack, reader)
			if more = some || s.transfer.active(); err == nil && s.transfer.active() {
				err = s.sendPiece(large)
			}
			if err != nil {
				return err
			}
			if s.transfer.done {
				large.Done()
			}
		}
	}
	return nil
}

// sendBatch sends the next batch. It returns false if no queue had its turn.
func (s *Sender) sendBatch(k *mirror.Packer, r *store.Reader) (some bool, err error) {
	pieces := s.transfer.done && s.transfer.sent > 0 // the mirror needs a batch behind them
	defer s.loans.end()
	s.loans.from = r
	s.pressing = s.hurried.Swap(false) && s.lastLazy
	some, err = s.pack(k, r)
	r.Done() // its chunk may be as large as a message, and the link may now block or go idle
	if s.carried != 0 {
		s.store.Release(s.carried)
		s.carried = 0
	}
	if !some || k.Empty() && !pieces && !s.pressing {
		return some, err
	}
	s.lastLazy = k.Lazy()
	size, own := k.Size(), k.Size()-s.loans.bytes
	if size >= LargeMessage {
		s.options.Busy(size)
	}
	if err := s.send(k.EndInParts(s.parts[:0])); err != nil {
		return false, err
	}
	if own > maxKeptBuffer {
		*k = mirror.Packer{}
	}
	return true, nil
}

// send writes parts, with one system call if the connection allows it.
func (s *Sender) send(parts [][]byte) error {
	s.parts, s.writing = parts, parts
	err := socket.WriteAll(s.conn, &s.writing)
	if clear(parts); err != nil {
		return fmt.Errorf("sending to a mirror: %w", err)
	}
	return nil
}

// pack builds one batch, taking parts from the queues in round-robin order.
func (s *Sender) pack(k *mirror.Packer, r *store.Reader) (some bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return false, io.ErrClosedPipe
	}
	if len(s.slow) == 0 && !s.transfer.active() {
		s.pace = pace{}
	}
	paced := len(s.slow) > 0 && s.pace.may(time.Now())
	if !s.nextReady() && !paced && !s.transfer.done && !s.pressing {
		return false, nil
	}
	n := s.flight.Next()
	k.Begin(n)
	k.Borrow(s.borrow)
	k.Require(s.readable)
	k.Defer(LargeMessage)
	if s.transfer.done {
		s.endTransfer(k, r, n)
	}
	for k.Size() < batchBytes && s.nextReady() {
		queue, before := s.ready[0], k.Size()
		s.ready = s.ready[1:]
		s.mu.Unlock()
		next, _ := s.addPart(k, r, queue, partEntries, batchBytes-k.Size())
		s.mu.Lock()
		s.giveTurn(queue, next)
		if added := k.Size() - before; added > 0 && !k.Empty() && !k.Lazy() { // the window would take a late sync for latency
			s.window.Add(queue, added, n)
		}
	}
	s.share(k, r, soon)
	if before := k.Size(); paced && before < batchBytes {
		queue, began, log := s.slow[0], time.Now(), s.store.End()
		s.slow = s.slow[1:]
		s.mu.Unlock()
		next := s.catchUp(k, r, queue)
		s.mu.Lock()
		s.share(k, r, whenPaced)
		s.giveTurn(queue, next)
		if !k.Empty() { // an empty batch is not sent, so it would never be acknowledged
			if pause := s.pace.note(began, time.Now(), log, s.store.End(), n, k.Size()-before); pause > 0 {
				time.AfterFunc(pause, s.Hurry)
			}
		}
	}
	return true, nil
}

// turn says when a queue should be served next.
type turn int

const (
	whenWoken turn = iota // no more data for now
	soon
	whenPaced     // the mirror is far behind and is not awaited
	afterTransfer // its next message is large
	afterRead     // its next message is being read from the disk
	afterSync     // a stream's commit waits for this node's disk
)

// giveTurn schedules a queue's next turn. The caller holds mu.
func (s *Sender) giveTurn(queue uint64, next turn) {
	switch next {
	case soon:
		s.ready = append(s.ready, queue)
	case whenPaced:
		s.slow = append(s.slow, queue)
	case afterTransfer:
		s.transfer.waiting = append(s.transfer.waiting, queue)
	case afterSync:
		s.unsynced[queue] = struct{}{}
		s.armCommits()
	}
}

// share offers the bodies in the batch to the queues that wait for the given turn, so that a message in
// many queues is sent and stored once. It adds no bodies, and about batchBytes of entries at most.
// Queues that take nothing keep their place in line. The caller holds mu, which share releases
// meanwhile: other goroutines only append to the line.
func (s *Sender) share(k *mirror.Packer, r *store.Reader, waiting turn) {
	line := &s.ready
	if waiting == whenPaced {
		line = &s.slow
	}
	limit, misses := k.Size()+batchBytes, k.Size()/bytesPerMiss
	asked, kept := 0, 0
	for end := len(*line); asked < end && misses >= 0 && k.Size() < limit; asked++ {
		queue := (*line)[asked]
		s.mu.Unlock()
		next, entries := s.addShared(k, r, queue, waiting, limit)
		s.mu.Lock()
		if entries == 0 {
			misses--
		}
		if entries == 0 && next == waiting {
			(*line)[kept] = queue
			kept++
		} else {
			s.giveTurn(queue, next)
		}
	}
	*line = slices.Delete(*line, kept, asked)
}

// addShared adds a queue's next entries while the batch has their messages and is smaller than limit.
func (s *Sender) addShared(k *mirror.Packer, r *store.Reader, queue uint64, waiting turn, limit int) (next turn, entries int) {
	most := math.MaxInt
	if waiting == whenPaced {
		most = s.catchUpEntries(queue)
	}
	for {
		var sent int
		next, sent = s.addPart(k, r, queue, min(partEntries, most-entries), 0)
		if entries += sent; sent < partEntries || next == whenWoken || next == afterTransfer || next == afterRead || entries == most || k.Size() >= limit {
			return next, entries
		}
	}
}

// catchUpEntries returns how many of a queue's entries one batch of catch-up data may have.
func (s *Sender) catchUpEntries(queue uint64) (most int) {
	s.leads.Leader(queue, func(_ int64, l *mirror.Leader, _ *mirror.Effects) { most, _ = l.CatchesUp(s.node) })
	if most == 0 {
		return math.MaxInt
	}
	return most
}

// catchUp fills the rest of the batch with one queue's catch-up data.
func (s *Sender) catchUp(k *mirror.Packer, r *store.Reader, queue uint64) (next turn) {
	most := s.catchUpEntries(queue)
	for next = whenPaced; next == whenPaced && most > 0 && k.Size() < batchBytes; {
		var sent int
		next, sent = s.addPart(k, r, queue, min(partEntries, most), batchBytes-k.Size())
		most -= sent
	}
	return next
}

// addPart adds a queue's next part, with up to most entries and about bytes of new bodies, and returns
// the number of entries.
func (s *Sender) addPart(k *mirror.Packer, r *store.Reader, queue uint64, most, bytes int) (next turn, entries int) {
	part, some := &s.work, false
	var at mirror.Place
	var plan mirror.Plan
	s.useWindow(queue)
	s.leads.Leader(queue, func(_ int64, l *mirror.Leader, _ *mirror.Effects) {
		if l.IsStream() {
			if next = s.nextTurn(l); bytes > 0 { // a stream shares no bodies
				plan = l.Plan(s.node, part)
			}
			return
		}
		if at, some = l.Part(k, s.node, most, bytes, part); some {
			s.places = s.places[:0]
			for i := range part.Entries {
				if e := &part.Entries[i]; !e.Note() {
					s.places = append(s.places, e.Pos)
				}
			}
			s.store.RetainAll(s.places)
		}
		next = s.nextTurn(l)
		if pos := k.Deferred(); pos != 0 {
			if next = afterTransfer; !s.transfer.active() {
				s.store.Retain(pos, 1)
				s.transfer.pos = pos
				if s.current.Has(pos) {
					s.transfer.message, _ = s.current.Read(&s.large, pos) // sendPiece meets an error again
				}
			}
		}
	})
	if plan.Log != nil {
		return s.addRecords(k, &plan, most, bytes)
	}
	if some {
		entries = len(part.Entries)
		if unsent := s.fill(k, part, r); len(part.Entries) < entries && !s.reportMissing(part, unsent) {
			at = mirror.Place{}
		}
		s.packPart(k, part, at)
	}
	if stopped := k.Missed(); stopped || s.current != nil && s.current.Low() {
		s.leads.Leader(queue, func(_ int64, l *mirror.Leader, _ *mirror.Effects) { next = s.readAhead(queue, l, stopped, next) })
	}
	if next == whenWoken {
		s.dropWindow(queue)
	}
	return next, entries
}

// reportMissing tells the leader that fill has left messages out of a part, and reports whether the part's acknowledgement counts.
func (s *Sender) reportMissing(part *mirror.Part, unsent []uint64) (counts bool) {
	leads := s.leads.Leader(part.Queue, func(now int64, l *mirror.Leader, fx *mirror.Effects) {
		counts = l.Omitted(s.node, part, fx) && len(unsent) == 0
		for _, seq := range unsent {
			l.Unsent(now, s.node, part, seq)
		}
	})
	if !leads {
		part.Receipts = nil
		part.Withhold()
	}
	return counts
}

// packPart adds a complete part to the batch. Its acknowledgement will put the mirror at the given place.
func (s *Sender) packPart(k *mirror.Packer, part *mirror.Part, at mirror.Place) {
	part.Lazy = part.Lazy && !s.pressing
	s.mu.Lock()
	s.flight.Note(part, at)
	s.mu.Unlock()
	k.Part(part)
}

// nextTurn returns when a queue should be served again. The caller holds the queue's lock.
func (s *Sender) nextTurn(l *mirror.Leader) turn {
	if !l.Behind(s.node) {
		return whenWoken
	}
	if _, far := l.CatchesUp(s.node); far {
		return whenPaced
	}
	return soon
}

// fill reads the messages of a part into the batch and omits the unreadable ones. It returns the
// sequence numbers of those that are not permanently lost.
func (s *Sender) fill(k *mirror.Packer, p *mirror.Part, r *store.Reader) (unsent []uint64) {
	n := 0
	for i := range p.Entries {
		e := &p.Entries[i]
		var err error
		if !e.Note() {
			e.Body, err = k.Message(e.Pos, func(pos store.Pos) ([]byte, error) {
				message, err := s.current.Read(r, pos)
				if err != nil {
					return s.leads.Unreadable(p.Queue, e.Seq, pos, err)
				}
				return message, nil
			})
		}
		switch {
		case err == nil:
			if n != i {
				p.Entries[n] = *e
			}
			n++
		case !store.Lost(err):
			unsent = append(unsent, e.Seq)
		}
	}
	p.Entries = p.Entries[:n]
	s.store.ReleaseAll(s.places)
	return unsent
}
