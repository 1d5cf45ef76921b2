package store

import (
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
