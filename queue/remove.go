package queue

import "math/bits"

// CancelAll is Cancel for all consumers and browsers, which it returns.
func (q *Queue) CancelAll(now int64) []*Consumer {
	all := q.subscribers()
	q.removeConsumers(now, all)
	return all
}

// Delete releases every message and lists the consumers in fx.Cancelled. It returns the number of
// ready and waiting messages and dead-letters nothing (amqp-behaviour §4.7). It leaves fx.Settled alone, because
// the broker deletes the whole queue from the store. Later operations on the queue do nothing.
func (q *Queue) Delete(now int64, fx *Effects) int {
	n, rest := q.Detach(fx)
	for !rest.Empty() {
		rest.Release(fx)
	}
	return n
}

// Detach is Delete, but returns the messages, for the caller to release in steps.
func (q *Queue) Detach(fx *Effects) (int, *Remains) {
	if q.deleted {
		return 0, new(Remains)
	}
	n := q.Ready() + q.Waiting()
	q.cancelAll(fx)
	rest := &Remains{ring: q.ring, seen: q.seen}
	*q = Queue{
		id: q.id, durable: q.durable, deleted: true, kind: q.kind, singleActive: q.singleActive, rules: q.rules,
		ring: ring{next: q.ring.next}, counts: q.counts,
	}
	return n, rest
}

// Remains holds the references of a deleted queue. It shares nothing with the queue, and so needs no lock.
type Remains struct {
	ring ring
	seen uint64 // see Queue.seen
}

// Empty reports whether all are released.
func (m *Remains) Empty() bool { return m.ring.first == len(m.ring.dir) }

// Release lists one step's references in fx.Release.
func (m *Remains) Release(fx *Effects) {
	var spare slots
	for n := 0; n < stepEntries && !m.Empty(); m.ring.first++ {
		c := &m.ring.dir[m.ring.first]
		if c.hole() {
			continue
		}
		entries := c.view(&spare)
		for left := c.live &^ m.ring.detailsAt(c.num).marks[markNote]; left != 0; left &= left - 1 {
			pos := entries[lowest(left)&slotMask].pos
			fx.Release = append(fx.Release, pos)
			if fx.Trace {
				fx.step(Step{Pos: pos, What: "deleted"})
			}
		}
		n += bits.OnesCount64(c.live)
		c.live = 0
		c.free()
	}
}

// Deleted reports whether Delete has been called.
func (q *Queue) Deleted() bool { return q.deleted }
