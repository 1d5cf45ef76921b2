package queue

import (
	"math"

	"amqpd/store"
)

// Trial finds out whether a queue takes all messages of a transaction, before it gets any. It is valid until the next
// operation on the queue. The messages are then offered with Message.Admitted.
type Trial struct {
	q            *Queue
	now          int64
	count, bytes int64 // what counts against the length limits
	demand       int   // messages that would go straight to consumers
	// keys has what the messages so far make of their keys: Prepare if undecided, else Commit or Rollback.
	keys map[store.Key]Role
}

// MayRefuse reports whether the queue has a length limit. If not, only messages with a Role need a Trial.
func (q *Queue) MayRefuse() bool { return q.rules.limited && !q.delaysAll }

// Try begins a trial. Call Tick first, so that expired messages take no room.
func (q *Queue) Try(now int64) Trial {
	t := Trial{q: q, now: now}
	switch {
	case q.rules.rejects:
		t.count, t.bytes = q.lengthWithParked()
	case q.tables != nil: // ready messages would be dropped to make room
		t.count, t.bytes = int64(q.Waiting()), q.tables.waitingBytes
	}
	if q.Ready() == 0 && q.ring.views == nil && !q.suspended {
		t.demand = q.Demand(math.MaxInt32)
	}
	return t
}

// Remove counts deliveries that the transaction removes. Its messages may take their place, as they could have been
// requeued. Otherwise a worker that feeds its own full queue could never commit. Call it before Accepts.
func (t *Trial) Remove(deliveries []store.Range) {
	if !t.q.rules.rejects {
		return
	}
	t.q.ring.eachUnacked(deliveries, func(c *chunk, set uint64) {
		t.q.ring.touch(c)
		for ; set != 0; set &= set - 1 {
			t.count--
			t.bytes -= int64(c.slots[lowest(set)&slotMask].size)
		}
	})
}

// Accepts reports whether the queue would take m after the messages of earlier calls. m needs no position.
func (t *Trial) Accepts(m *Message) bool {
	if m.Key == noKey {
		return t.fits(m)
	}
	state, next := t.stateOf(m.Key), m.Role
	switch {
	case state == Plain && m.Role == Commit:
		return false
	case m.Role.decides() && state.decides():
		return state == m.Role
	case m.Role.decides():
	case state != Plain:
		return m.Role == Plain || state != Rollback
	case !t.fits(m):
		return false
	case m.Role == Plain:
		next = Commit
	default:
		next = Prepare
	}
	if t.keys == nil {
		t.keys = map[store.Key]Role{}
	}
	t.keys[m.Key] = next
	return true
}

// stateOf returns the state of a key as in Trial.keys, or Plain if it is unknown.
func (t *Trial) stateOf(key store.Key) Role {
	q := t.q
	if state, changed := t.keys[key]; changed || !q.Knows(t.now, key) {
		return state
	}
	seq := q.tables.keys.find(key, &q.ring)
	switch {
	case q.undecided(seq, q.ring.at(seq)):
		return Prepare
	case q.rolledBack(seq):
		return Rollback
	}
	return Commit
}

// fits applies the length limits as Queue.refuses does, and counts m.
func (t *Trial) fits(m *Message) bool {
	q := t.q
	expires := q.rules.ttl == 0 || m.TTL == 0
	waits := m.Due > t.now || m.Role != Plain || expires && m.Key != noKey
	count, bytes := t.count+1, t.bytes+int64(m.Size)
	full := q.exceeds(count, bytes)
	if q.rules.rejects && q.kind.softLimit {
		full = q.exceeds(t.count, t.bytes)
	}
	switch {
	case !q.rules.rejects && !waits:
		return t.count == 0 || !full
	case full:
		return false
	case t.demand > 0 && !waits && m.Key == noKey && m.Group == 0:
		t.demand--
	case expires && !waits && t.count <= 0: // at the head it expires at once
	default:
		t.count, t.bytes = count, bytes
	}
	return true
}
