package store

import (
	"errors"
	"fmt"
	"slices"
	"unsafe"

	"amqpd/internal/plumbing/varint"
)

// SimWatcher is told what the log of the calling process gets, under the log's lock.
var SimWatcher interface {
	Stored(p Pos, message []byte)
	Enqueued(s *Store, queue uint64, e *Entry, end LSN)
	Settled(queue uint64, r Range, end LSN, byMirror bool)
}

// SimTight makes a few kilobytes leave the memory and be worth sorting, and overwrites freed memory.
var SimTight bool

func simShrunk(usual, tight LSN) LSN {
	if SimTight {
		return tight
	}
	return usual
}

// SimUpgraded makes a new directory count as one of the previous release, so that its upgrade can be held.
var SimUpgraded bool

// simLog has what SimWatcher has not been told yet.
type simLog struct {
	messages          []simMessage    // they are complete once they have an entry, or are synced
	enqueued, settled [][]byte        // the records of an open group
	follows           map[uint64]bool // the queues whose mirrors are settling entries
}

type simMessage struct {
	pos     Pos
	chunk   *chunk
	payload []byte
}

func (l *appendLog) simStore() *Store {
	return (*Store)(unsafe.Add(unsafe.Pointer(l), -int(unsafe.Offsetof(Store{}.log))))
}

func (l *appendLog) simRecorded(k kind, off *uint32, payload *[]byte) {
	if k == kindMessage {
		l.sim.messages = append(l.sim.messages, simMessage{makePos(l.seg.id, *off), l.chunk, *payload})
	}
}

// simComplete reports the message at p, or those in c.
func (l *appendLog) simComplete(p Pos, c *chunk) {
	rest := l.sim.messages[:0]
	for _, m := range l.sim.messages {
		if m.pos == p || m.chunk == c {
			SimWatcher.Stored(m.pos, m.payload)
		} else {
			rest = append(rest, m)
		}
	}
	l.sim.messages = rest
}

func (l *appendLog) simAppended(k kind, p []byte) {
	switch k {
	case kindEnqueue:
		l.sim.enqueued = append(l.sim.enqueued, slices.Clone(p))
	case kindSettle:
		l.sim.settled = append(l.sim.settled, slices.Clone(p))
	}
	if l.group == 0 {
		l.simReport()
	}
}

// simReport reports a record, or those of a group with their common end.
func (l *appendLog) simReport() {
	for _, p := range l.sim.enqueued {
		d := varint.NewReader(p)
		queue, n := d.Uvarint(), d.Uvarint()
		_ = readEntries(d, int(n), func(e *Entry) {
			l.simComplete(e.Pos, nil)
			SimWatcher.Enqueued(l.simStore(), queue, e, l.endLocked())
		})
	}
	for _, p := range l.sim.settled {
		d := varint.NewReader(p)
		queue := d.Uvarint()
		_ = eachSettled(d.Rest(), func(r Range) { SimWatcher.Settled(queue, r, l.endLocked(), l.sim.follows[queue]) })
	}
	l.sim.enqueued, l.sim.settled = nil, nil
}

// SimFollows marks the settlements of a queue as a mirror's, until done is called.
func (s *Store) SimFollows(queue uint64) (done func()) {
	if s.log.sim.follows == nil {
		s.log.sim.follows = map[uint64]bool{}
	}
	s.log.sim.follows[queue] = true
	return func() { delete(s.log.sim.follows, queue) }
}

// SimCheckReferences compares each segment's references with the live entries of its messages, and with the other references
// that the caller knows of. The store must be at rest.
func (s *Store) SimCheckReferences(others []Pos) error {
	k := s.compactor
	k.mu.Lock()
	defer k.mu.Unlock()
	err := k.catchUp()
	entries := map[uint32]int{}
	count := func(e *Entry) {
		if g := s.segments.get(e.Pos.segment()); !e.Note() && g != nil && g.has(e.Pos.offset()) {
			entries[g.id]++
		}
	}
	for _, pos := range others {
		count(&Entry{Pos: pos})
	}
	for _, r := range k.runs {
		err = errors.Join(err, s.eachBlock(r, func(b runBlock, payload []byte) error { return s.eachLive(b, payload, count) }))
	}
	found, end := gatherer{index: s.index, queues: map[uint64]*gathered{}}, k.synced()
	s.segments.each(func(_ uint32, g *segment) bool {
		switch {
		case g.indexed || g.base >= end:
		case g.sealed.Load():
			err = errors.Join(err, k.gather(&found, g, uint32(min(LSN(g.end.Load()), end-g.base))))
		default:
			err = errors.Join(err, k.gather(&found, g, uint32(end-g.base)))
		}
		return true
	})
	for _, late := range found.queues {
		err = errors.Join(err, late.each(count))
	}
	s.segments.each(func(id uint32, g *segment) bool {
		if n := references(g.refs.Load()); n != entries[id] {
			err = errors.Join(err, fmt.Errorf("segment %d has %d references and %d entries", id, n, entries[id]))
		}
		return true
	})
	return err
}
