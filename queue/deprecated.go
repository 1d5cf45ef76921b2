package queue

import "amqpd/store"

// Return gives back what a consumer had when its channel or connection ended: it goes to the
// front of any kind of queue, marked as redelivered.
//
// Deprecated: Use [Queue.Leave], which also cancels the consumers.
func (q *Queue) Return(now int64, c *Consumer, rs []store.Range, fx *Effects) {
	q.credit(c, q.requeue(rs, returnedLevel, false, fx))
	q.trim()
	q.serveAgain(now, fx)
}
