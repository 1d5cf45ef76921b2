package queue

import "amqpd/store"

// Return requeues the deliveries that a consumer held when its channel or connection closed. In every
// queue type they go to the front and are marked as redelivered.
//
// Deprecated: Use [Queue.Leave], which also cancels the consumers.
func (q *Queue) Return(now int64, c *Consumer, rs []store.Range, fx *Effects) {
	q.enter(now, fx)
	q.credit(c, q.requeue(rs, returned{level: returnedLevel, failed: true}, fx))
	q.trim(fx)
	q.serveAgain(now, fx)
}

// CountUnderway counts n dead letters, with a total of size bytes, that the caller has taken from Effects and not yet
// published or parked. Negative arguments undo this.
//
// Deprecated: Call [Queue.SendOwed] only when its last dead letters are published or parked.
func (q *Queue) CountUnderway(n int, size int64) {
	a := q.postpone()
	a.underway += n
	a.underwayBytes += size
}

// SendAllOwed is SendOwed without a limit, for dead letters that must outlast the call of Detach that follows.
//
// Deprecated: Keep the queue until its dead letters have left.
func (q *Queue) SendAllOwed(fx *Effects) {
	for q.left().owed > 0 {
		q.sendOldest(nil, fx)
	}
	q.trim(fx)
}

// RejectReady discards up to stepEntries messages from the head, as rejected unless they have expired.
//
// Deprecated: Use [Queue.RejectBefore].
func (q *Queue) RejectReady(now int64, fx *Effects) {
	q.enter(now, fx)
	for n := 0; n < stepEntries && q.ring.ready > 0; n++ {
		level, why := q.headLevel(), Rejected
		c, slot := q.ring.head(level)
		if c.slots[slot].expired(now) {
			why = Expired
		}
		q.dropHead(level, why, fx)
		q.endTurn(level)
	}
	q.trim(fx)
}
