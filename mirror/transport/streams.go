package transport

import (
	"bytes"
	"errors"
	"time"

	"amqpd/internal/stream"
	"amqpd/mirror"
)

// This file adds the records of streams to batches, and tells mirrors of new commits. Every part carries
// the commit. If no record follows within commitDelay, one batch of empty parts carries those of all streams.

const (
	// commitDelay is how long a commit waits for a record to travel with. Readers on the mirror's node
	// wait for it.
	commitDelay = time.Millisecond
	// unreadableDelay is the pause before a record that could not be read is tried again.
	unreadableDelay = 5 * time.Second
)

// recordID identifies a record. A position alone may be used again after a change of leader.
type recordID struct {
	queue, position uint64
	join            uint32
}

// addRecords completes the planned part in s.work with up to most records of about size bytes, adds it to
// the batch, and returns the number of records.
func (s *Sender) addRecords(k *mirror.Packer, plan *mirror.Plan, most, size int) (next turn, records int) {
	part := &s.work
	end, large, err := s.readRecords(k, plan, most, size)
	if errors.Is(err, stream.ErrRetained) || errors.Is(err, stream.ErrDeleted) {
		return soon, 0 // the next plan takes that into account
	}
	if err != nil && part.Records.Count == 0 && (part.Anew || !part.First) {
		if errors.Is(err, errCold) {
			s.readCold(*plan, most)
			return afterRead, 0
		}
		if s.options.Unreadable != nil {
			s.options.Unreadable(part.Queue, end, err)
		}
		s.retryLater(part.Queue)
		return whenWoken, 0
	}
	var at mirror.Place
	some := false
	s.leads.Leader(part.Queue, func(_ int64, l *mirror.Leader, _ *mirror.Effects) {
		at, some = l.Sent(s.node, part, end)
		if next = afterSync; !l.AwaitsDisk(s.node) {
			next = s.nextTurn(l)
		}
	})
	switch {
	case !some:
	case part.First || part.Records.Count > 0 || len(part.Receipts) > 0:
		s.packPart(k, part, at)
	default: // its acknowledgement would change nothing
		k.Part(part)
	}
	if large {
		next = afterTransfer
	}
	return next, part.Records.Count
}

// readRecords adds the bodies of the part in s.work to the batch, and returns the position after the last
// record. large means that the record there waits for a transfer.
func (s *Sender) readRecords(k *mirror.Packer, plan *mirror.Plan, most, size int) (end uint64, large bool, err error) {
	part, run := &s.work, &s.work.Records
	cold := s.takeCold()
	if part.Anew {
		if cold == nil {
			return run.From, false, errCold
		}
		if cold.head == nil {
			return cold.from, false, cold.err
		}
		run.From, run.Body, run.Count = cold.from, k.Record(cold.head), 1
	}
	id := recordID{part.Queue, run.From, part.Join}
	switch {
	case run.From >= plan.End:
		return run.From, false, nil
	case id == s.carriedRecord && !part.Anew:
		run.Body, run.Count = 0, 1
		return run.From + 1, false, nil
	case id == s.largeRecords[id.queue] && s.transfer.active():
		return run.From, true, nil
	}
	delete(s.largeRecords, id.queue)
	reader := plan.Log.Records(run.From)
	defer reader.Done()
	next := func() (stream.Record, error) {
		switch {
		case cold != nil:
			return cold.next()
		case reader.InMemory():
			return reader.Next()
		}
		return nil, errCold
	}
	for ; id.position < plan.End && run.Count < most && size > 0; id.position++ {
		record, err := next()
		if record == nil {
			return id.position, false, err
		}
		if k.Defers(len(record)) {
			s.transferRecord(id, record)
			return id.position, true, nil
		}
		if body := k.Record(record); run.Count == 0 {
			run.Body = body
		}
		run.Count, size = run.Count+1, size-len(record)
	}
	return id.position, false, nil
}

// transferRecord starts the transfer of a large record, or notes that it waits for another transfer.
func (s *Sender) transferRecord(id recordID, record []byte) {
	if s.transfer.active() {
		s.largeRecords[id.queue] = id
	} else {
		s.transfer.record, s.transfer.message = id, bytes.Clone(record)
	}
}

// retryLater gives a stream another turn after unreadableDelay.
func (s *Sender) retryLater(queue uint64) {
	time.AfterFunc(unreadableDelay, func() {
		s.mu.Lock()
		s.giveTurn(queue, soon)
		s.mu.Unlock()
		s.Hurry()
	})
}

// armCommits makes sendCommits run within commitDelay. The caller holds mu.
func (s *Sender) armCommits() {
	switch {
	case s.commitsDue || s.ended:
		return
	case s.commitTimer == nil:
		s.commitTimer = time.AfterFunc(commitDelay, s.sendCommits)
	default:
		s.commitTimer.Reset(commitDelay)
	}
	s.commitsDue = true
}

// sendCommits sends the commits that have waited, and those that waited for a sync that has happened since.
func (s *Sender) sendCommits() {
	durable, end := s.store.Durable(), s.store.End()
	s.mu.Lock()
	s.commitsDue = false
	if durable != s.durable || durable >= end {
		for queue := range s.unsynced {
			s.giveTurn(queue, soon)
		}
		clear(s.unsynced)
		s.durable = durable
	} else if len(s.unsynced) > 0 {
		s.armCommits()
	}
	some := len(s.ready) > 0
	s.mu.Unlock()
	if some {
		s.Hurry()
	}
}
